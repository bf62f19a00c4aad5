# All values with their defaults. values.schema.json describes the allowed values; unknown ones are rejected.

# -- Name of the EtcdCluster, at most 40 characters. Default: the name of the release.
fullnameOverride: ""
# -- Additional labels for all objects.
labels: {}
# -- Additional annotations for the EtcdCluster.
annotations: {}
# -- Keep the EtcdCluster and its backup schedule on `helm uninstall`, because deleting the EtcdCluster deletes its
# members. To delete them too, set this to false and run `helm upgrade` first, or use kubectl.
# spec.storage.retention.whenDeleted decides about the volumes.
keepOnUninstall: true

# -- The EtcdCluster's spec. It may contain any field that `kubectl explain etcdcluster.spec` shows.
spec:
  replicas: 3
  storage:
    size: 8Gi

# -- The spec of an ExternalEtcd. If it is set, the chart creates no EtcdCluster, ignores spec and networkPolicy, and
# backup applies to that etcd.
external: {}

backup:
  # -- Create an EtcdBackupSchedule. Requires backup.spec.template.target. To pause a schedule that exists, set
  # backup.spec.suspend.
  enabled: false
  # -- The EtcdBackupSchedule's spec. It may contain any field. The chart sets template.clusterRef.
  spec:
    schedule: "15 3 * * *"
    immediate: true
    verifyEvery: 7
    retention:
      last: 7
      daily: 14
      monthly: 12
    template: {}

networkPolicy:
  # -- Allow connections to members only from other members, the operator, backup Jobs, and the sources below.
  enabled: false
  # -- Sources that may connect to the client port, in the format of `from` in a NetworkPolicy. Default: pods of the
  # same namespace.
  clientsFrom:
    - podSelector: {}
  # -- Sources that may scrape metrics. Default: all.
  metricsFrom: []
  # -- Where the operator runs. Default: all namespaces.
  operatorFrom:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/part-of: taffrail
          app.kubernetes.io/component: operator
  # -- Additional ingress rules.
  extraIngress: []
