external:
  endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
  clientSecretRef: {name: etcd-client}
backup:
  enabled: true
  spec:
    schedule: "@hourly"
    recordChanges: {}
    retention: {last: 24, daily: 14, monthly: null}
    template:
      target:
        s3: {bucket: etcd-backups, credentialsSecretRef: {name: backup-keys}}
      encryption:
        identitySecretRef: {name: backup-identity}
