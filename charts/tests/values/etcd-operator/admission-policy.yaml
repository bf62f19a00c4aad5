admissionPolicy: {enabled: true, imagePrefixes: ["registry.k8s.io/etcd:"], serviceAccounts: [backups]}
