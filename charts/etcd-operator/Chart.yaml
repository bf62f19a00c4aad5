apiVersion: v2
name: etcd-operator
description: The Taffrail operator for etcd clusters, with its CRDs, alerts and dashboards
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.29.0-0"
keywords: [etcd, operator, backup, database]
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Deep Insights
  artifacthub.io/crds: |
    - {kind: EtcdCluster, version: v1alpha1, name: etcdclusters.etcd.taffrail.dev, displayName: EtcdCluster, description: 'a cluster, with its storage, TLS and upgrades'}
    - {kind: EtcdMember, version: v1alpha1, name: etcdmembers.etcd.taffrail.dev, displayName: EtcdMember, description: 'a member of a cluster, created by the operator'}
    - {kind: EtcdBackup, version: v1alpha1, name: etcdbackups.etcd.taffrail.dev, displayName: EtcdBackup, description: 'one backup'}
    - {kind: EtcdBackupSchedule, version: v1alpha1, name: etcdbackupschedules.etcd.taffrail.dev, displayName: EtcdBackupSchedule, description: 'regular backups, and how long they are kept'}
    - {kind: EtcdDefragmentation, version: v1alpha1, name: etcddefragmentations.etcd.taffrail.dev, displayName: EtcdDefragmentation, description: 'a defragmentation, once or regularly'}
    - {kind: EtcdRollback, version: v1alpha1, name: etcdrollbacks.etcd.taffrail.dev, displayName: EtcdRollback, description: 'a rollback of a cluster to a backup'}
    - {kind: ExternalEtcd, version: v1alpha1, name: externaletcds.etcd.taffrail.dev, displayName: ExternalEtcd, description: 'an etcd that is backed up, but managed by other means'}
    - {kind: EtcdUser, version: v1alpha1, name: etcdusers.etcd.taffrail.dev, displayName: EtcdUser, description: 'a user in etcd'}
    - {kind: EtcdRole, version: v1alpha1, name: etcdroles.etcd.taffrail.dev, displayName: EtcdRole, description: 'a role in etcd'}
  artifacthub.io/crdsExamples: |
    - apiVersion: etcd.taffrail.dev/v1alpha1
      kind: EtcdCluster
      metadata: {name: demo}
      spec: {replicas: 3, storage: {size: 8Gi}}
