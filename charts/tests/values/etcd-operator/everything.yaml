fullnameOverride: keeper
commonLabels: {team: storage}
replicas: 3
image: {repository: "registry.example.org:5000/taffrail/operator", digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
memberImage: registry.example.org:5000/taffrail/server:0.1.0
imagePullTest: {timeoutSeconds: 90}
logLevel: info,taffrail_operator=debug
logFormat: text
clusterDomain: example.org
ipv6: true
resync: 1h30m
clustersDisturbedMax: 3
memberDefaults: {imagePullSecrets: [{name: registry}], tolerations: [{key: dedicated, operator: Exists}], labels: {team: storage}, storageClassName: fast}
platformUsers: true
extraArgs: [--health-interval=7s]
extraEnv: [{name: HTTPS_PROXY, value: "http://proxy:3128"}]
extraVolumes: [{name: authority, configMap: {name: authority}}]
extraVolumeMounts: [{name: authority, mountPath: /etc/authority}]
serviceAccount: {name: keeper, annotations: {example.org/role: keeper}}
podLabels: {zone: inner}
podAnnotations: {example.org/scrape: "false"}
resources: {requests: {cpu: 1, memory: 128Mi}, limits: {memory: 512Mi}}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: disk, operator: Exists}]}}]}}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app.kubernetes.io/name: etcd-operator}}}]
priorityClassName: system-cluster-critical
podDisruptionBudget: {maxUnavailable: "50%"}
networkPolicy:
  enabled: true
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  apiServer: {cidrs: [10.0.0.1/32]}
  extraEgress: [{to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]
metricsService: {enabled: true, annotations: {example.org/x: "y"}}
monitoring:
  enabled: true
  operator: ServiceMonitor
  members: ServiceMonitor
  interval: 15s
  labels: {release: kube-prometheus-stack}
  memberMetricRelabelings: [{sourceLabels: [__name__], regex: "etcd_debugging_snap_.*", action: drop}]
  rules:
    labels: {release: kube-prometheus-stack}
    alertLabels: {team: storage}
    disabled: [TaffrailBackupTooOld, TaffrailClusterWithoutBackup]
    additionalGroups: [{name: mine, rules: [{alert: Mine, expr: vector(1)}]}]
  dashboards: {label: dashboards, labelValue: "yes", annotations: {grafana_folder: etcd}}
