fullnameOverride: orders
labels: {team: shop}
spec:
  replicas: 5
  storage: {size: 20Gi, className: fast}
  quota: 8Gi
  options: {metrics: extensive}
  compaction: {mode: Periodic, retention: 8h}
  defragmentation: {schedule: "0 3 * * 0"}
  podTemplate:
    resources: {requests: {cpu: 500m, memory: 1Gi}}
    tolerations: [{key: dedicated, operator: Exists}]
backup:
  enabled: true
  spec:
    schedule: "0 * * * *"
    template:
      target: {s3: {bucket: etcd-backups, prefix: orders, credentialsSecretRef: {name: backup-keys}}}
      encryption: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kdqzrl0gsupw32r]}
networkPolicy:
  enabled: true
  clientsFrom: [{podSelector: {matchLabels: {app: shop}}}]
