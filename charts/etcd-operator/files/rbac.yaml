# Generated from operator/src/rbac.rs; do not edit.
rules:
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdclusters
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdmembers
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdbackups
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdbackupschedules
  - externaletcds
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdrollbacks
  verbs:
  - list
  - watch
  - create
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcddefragmentations
  verbs:
  - get
  - list
  - watch
  - create
  - delete
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdusers
  - etcdroles
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdclusters/status
  - etcdmembers/status
  - etcdbackups/status
  - etcdbackupschedules/status
  - etcddefragmentations/status
  - etcdrollbacks/status
  - etcdusers/status
  - etcdroles/status
  - externaletcds/status
  verbs:
  - patch
- apiGroups:
  - etcd.taffrail.dev
  resources:
  - etcdclusters/finalizers
  - etcdmembers/finalizers
  - etcdbackups/finalizers
  - etcdbackupschedules/finalizers
  verbs:
  - update
- apiGroups:
  - apps
  resources:
  - deployments
  verbs:
  - get
  - create
  - delete
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
  - list
  - watch
  - create
  - delete
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - persistentvolumeclaims
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - get
  - list
  - watch
  - create
  - update
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
- apiGroups:
  - cert-manager.io
  resources:
  - certificates
  verbs:
  - get
  - create
  - patch
- apiGroups:
  - cert-manager.io
  resources:
  - certificates/finalizers
  verbs:
  - update
leaseRules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - get
  - create
  - update
