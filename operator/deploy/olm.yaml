apiVersion: operators.coreos.com/v1alpha1
kind: ClusterServiceVersion
metadata:
  name: taffrail.v0.1.0
  annotations:
    alm-examples: '[{"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster", "metadata": {"name": "demo"}, "spec": {"replicas": 3, "storage": {"size": "8Gi"}}}, {"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": "first"}, "spec": {"clusterRef": {"name": "demo"}, "target": {"volume": {"claimName": "etcd-backups"}}, "verify": true}}, {"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule", "metadata": {"name": "nightly"}, "spec": {"schedule": "15 3 * * *", "template": {"clusterRef": {"name": "demo"}, "target": {"volume": {"claimName": "etcd-backups"}}}}}, {"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdDefragmentation", "metadata": {"name": "once"}, "spec": {"clusterRef": {"name": "demo"}}}, {"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdRole", "metadata": {"name": "app"}, "spec": {"clusterRef": {"name": "demo"}, "permissions": [{"type": "ReadWrite", "key": "app/", "prefix": true}]}}, {"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdUser", "metadata": {"name": "app"}, "spec": {"clusterRef": {"name": "demo"}, "passwordSecretRef": {"name": "app-password"}, "roles": ["app"]}}]'
    capabilities: Deep Insights
    categories: Database
    containerImage: REGISTRY/taffrail-operator:0.1.0
    description: Runs etcd clusters with TLS, repair, upgrades, verified backups and restores
    operatorframework.io/suggested-namespace: taffrail-system
spec:
  displayName: Taffrail
  description: |
    Declare an `EtcdCluster`, and the operator creates its members, replaces those that fail, upgrades them one at a
    time, and backs up their data. Backups are verified by restoring them.

    The platform assigns the user IDs of all pods, as OpenShift requires. On other platforms, set the variable
    `TAFFRAIL_OPERATOR_PLATFORM_USERS` to `false` in `spec.config.env` of the Subscription.
  version: 0.1.0
  maturity: alpha
  minKubeVersion: 1.29.0
  provider:
    name: Taffrail
  keywords:
  - etcd
  - database
  - backup
  installModes:
  - type: OwnNamespace
    supported: false
  - type: SingleNamespace
    supported: false
  - type: MultiNamespace
    supported: false
  - type: AllNamespaces
    supported: true
  customresourcedefinitions:
    owned:
    - name: etcdclusters.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdCluster
      displayName: EtcdCluster
      description: A cluster, with its storage, TLS and upgrades.
    - name: etcdmembers.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdMember
      displayName: EtcdMember
      description: A member of a cluster, created by the operator.
    - name: etcdbackups.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdBackup
      displayName: EtcdBackup
      description: One backup.
    - name: etcdbackupschedules.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdBackupSchedule
      displayName: EtcdBackupSchedule
      description: Regular backups, and how long they are kept.
    - name: etcdrollbacks.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdRollback
      displayName: EtcdRollback
      description: A rollback of a cluster to a backup.
    - name: etcddefragmentations.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdDefragmentation
      displayName: EtcdDefragmentation
      description: A defragmentation, once or regularly.
    - name: etcdusers.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdUser
      displayName: EtcdUser
      description: A user in etcd.
    - name: etcdroles.etcd.taffrail.dev
      version: v1alpha1
      kind: EtcdRole
      displayName: EtcdRole
      description: A role in etcd.
  install:
    strategy: deployment
    spec:
      deployments:
      - name: taffrail-operator
        spec:
          replicas: 2
          selector:
            matchLabels:
              app.kubernetes.io/name: taffrail-operator
          template:
            metadata:
              annotations:
                prometheus.io/port: '8080'
                prometheus.io/scrape: 'true'
              labels:
                app.kubernetes.io/component: operator
                app.kubernetes.io/name: taffrail-operator
                app.kubernetes.io/part-of: taffrail
            spec:
              affinity:
                podAntiAffinity:
                  preferredDuringSchedulingIgnoredDuringExecution:
                  - podAffinityTerm:
                      labelSelector:
                        matchLabels:
                          app.kubernetes.io/name: taffrail-operator
                      topologyKey: kubernetes.io/hostname
                    weight: 100
              containers:
              - args:
                - run
                - --leader-elect
                env:
                - name: POD_NAME
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.name
                - name: TAFFRAIL_OPERATOR_LEASE_NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
                - name: TAFFRAIL_OPERATOR_MEMBER_IMAGE
                  value: REGISTRY/taffrail:0.1.0
                - name: TAFFRAIL_OPERATOR_OPERATOR_IMAGE
                  value: REGISTRY/taffrail-operator:0.1.0
                - name: TAFFRAIL_OPERATOR_PLATFORM_USERS
                  value: 'true'
                image: REGISTRY/taffrail-operator:0.1.0
                livenessProbe:
                  httpGet:
                    path: /healthz
                    port: health
                name: operator
                ports:
                - containerPort: 8080
                  name: metrics
                - containerPort: 8081
                  name: health
                readinessProbe:
                  httpGet:
                    path: /readyz
                    port: health
                resources:
                  limits:
                    memory: 256Mi
                  requests:
                    cpu: 50m
                    memory: 64Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  capabilities:
                    drop:
                    - ALL
                  readOnlyRootFilesystem: true
              securityContext:
                runAsNonRoot: true
                seccompProfile:
                  type: RuntimeDefault
              serviceAccountName: taffrail-operator
              terminationGracePeriodSeconds: 30
      clusterPermissions:
      - serviceAccountName: taffrail-operator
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
      permissions:
      - serviceAccountName: taffrail-operator
        rules:
        - apiGroups:
          - coordination.k8s.io
          resources:
          - leases
          verbs:
          - get
          - create
          - update
