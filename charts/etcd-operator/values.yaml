# All values with their defaults. values.schema.json describes the allowed values; unknown ones are rejected.

# -- Replaces the chart's name in the names of objects.
nameOverride: ""
# -- Replaces the complete name of objects. Default: the name of the release, followed by the chart's name unless the
# release's name contains it.
fullnameOverride: ""
# -- Labels for all objects.
commonLabels: {}

# -- Number of operator pods. One is active, the others take over if it fails.
replicas: 2

# -- Registry and path of the images, for example registry.example.com/team. Released charts name their own; from a
# checkout, images/publish fills a registry of yours. To use a mirror, copy both images there and change this value.
registry: ""
image:
  # -- Default: taffrail-operator in `registry`.
  repository: ""
  # -- Default: the chart's appVersion.
  tag: ""
  # -- Digest to use instead of the tag: sha256:...
  digest: ""
  pullPolicy: IfNotPresent
# -- Secrets to pull the operator's image: [{name: registry}].
imagePullSecrets: []

# -- Image of the members of EtcdClusters without spec.image, with its tag. Default: taffrail in `registry`, in the
# release of the operator.
memberImage: ""
# -- The same without a tag, which is the release of the operator. memberImage takes precedence.
memberImageRepository: ""
imagePullTest:
  # -- Before an installation or upgrade, pull the operator's image and run it once. If that fails, nothing is changed.
  enabled: true
  # -- Time limit for this test.
  timeoutSeconds: 30

# -- Namespaces in which the operator manages clusters. Default: all, with a ClusterRole. Otherwise the chart creates a
# Role in each of these namespaces.
watchNamespaces: []

# -- error, warn, info, debug or trace, also per module: info,taffrail_operator=debug.
logLevel: info
# -- json or text.
logFormat: json
# -- DNS domain of the Kubernetes cluster. Default: the domain in the pod's /etc/resolv.conf.
clusterDomain: ""
# -- Members listen on IPv6 addresses, and on IPv4 addresses where both exist.
ipv6: false
# -- Interval between two reconciles of a cluster without changes.
resync: 5m
# -- Interval between two health checks of a member.
healthInterval: 5s
# -- Time that applications get to load a new CA before it signs, and to drop the old one afterwards.
authorityOverlap: 24h
# -- Clusters that are reconciled at the same time.
concurrency: 8
# -- Clusters whose members may restart at the same time because of a new operator release. A cluster counts until all
# its members are healthy again, so that a bad release cannot reach them all.
clustersDisturbedMax: 10
# -- Defaults for the members of all clusters: imagePullSecrets, tolerations, nodeSelector, priorityClassName,
# resources, labels, annotations, storageClassName. The settings of an EtcdCluster take precedence.
memberDefaults: {}
# -- Let the platform assign the user ID of all pods, as OpenShift requires.
platformUsers: false
# -- Additional flags of the operator: [--flag=value].
extraArgs: []
# -- Additional environment variables of the operator.
extraEnv: []
# -- Additional volumes of the operator pods, for example with the CA of a proxy.
extraVolumes: []
# -- Where to mount them.
extraVolumeMounts: []

crds:
  # -- Install and upgrade the CRDs with the chart. `helm uninstall` keeps them, and with them all EtcdClusters.
  install: true

rbac:
  # -- Create the RBAC roles. If false, the ServiceAccount needs the permissions that `taffrail-operator rbac` prints.
  create: true
  # -- Add permissions for the new kinds to Kubernetes' roles view, edit and admin.
  aggregate: true

serviceAccount:
  create: true
  # -- Default: the same name as the other objects, or `default` if serviceAccount.create is false.
  name: ""
  # -- Annotations, for example for the workload identity of a cloud provider.
  annotations: {}

podLabels: {}
podAnnotations: {}
# -- The defaults meet the restricted Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
# The operator needs about 45 MiB, and 0.4 MiB for each cluster of three members: raise the memory limit for more than
# 400 clusters.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi
nodeSelector: {}
tolerations: []
# -- Default: the operator pods run on different nodes if possible.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
# -- Seconds that the operator gets to finish its current steps.
terminationGracePeriodSeconds: 30

livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 1
  failureThreshold: 3
readinessProbe:
  periodSeconds: 10
  timeoutSeconds: 1
  failureThreshold: 3

podDisruptionBudget:
  # -- Create a PodDisruptionBudget if there is more than one replica.
  enabled: true
  maxUnavailable: 1

networkPolicy:
  # -- Allow only these connections: to the metrics port, and from the operator to DNS, the API server and members.
  enabled: false
  # -- Sources that may scrape metrics, in the format of `from` in a NetworkPolicy. Default: all.
  metricsFrom: []
  apiServer:
    ports: [443, 6443]
    # -- Addresses of the API server: [10.0.0.1/32]. Default: any.
    cidrs: []
  # -- Additional rules.
  extraIngress: []
  extraEgress: []

admissionPolicy:
  # -- Limit what EtcdClusters, backups and schedules may name. Needs Kubernetes 1.30.
  enabled: false
  # -- Allowed beginnings of spec.image, up to a slash or colon: ["registry.k8s.io/etcd:"].
  imagePrefixes: []
  # -- Names of the accounts that backups and restores may use.
  serviceAccounts: []
  # -- Names of the allowed issuers of any other kind than Issuer.
  clusterIssuers: []

metricsService:
  # -- Create a Service for metrics. It always exists if monitoring.operator is ServiceMonitor.
  enabled: false
  labels: {}
  annotations: {}

monitoring:
  # -- Create monitors and alerts: true, false, or auto (if Prometheus Operator is installed).
  enabled: auto
  # -- How Prometheus scrapes the operator: PodMonitor, ServiceMonitor or None.
  operator: PodMonitor
  # -- How Prometheus scrapes the members of EtcdClusters: PodMonitor, ServiceMonitor or None.
  members: PodMonitor
  # -- Default: the setting of Prometheus.
  interval: ""
  scrapeTimeout: ""
  # -- Labels by which your Prometheus selects monitors: {release: kube-prometheus-stack}.
  labels: {}
  # -- Relabeling rules for members' metrics, for example to drop some.
  memberMetricRelabelings: []
  rules:
    enabled: true
    # -- Labels by which your Prometheus selects rules.
    labels: {}
    # -- Additional labels for all alerts.
    alertLabels: {}
    # -- Names of alerts to leave out: [TaffrailBackupTooOld]. To replace one, add your own version to additionalGroups.
    disabled: []
    # -- Additional groups of rules.
    additionalGroups: []
  dashboards:
    # -- Create ConfigMaps with dashboards: true, false, or auto (the same as monitoring.enabled).
    enabled: auto
    # -- Label by which Grafana's sidecar finds the dashboards.
    label: grafana_dashboard
    labelValue: "1"
    # -- Annotations, for example {grafana_folder: etcd}.
    annotations: {}
    # -- Default: the release's namespace.
    namespace: ""
