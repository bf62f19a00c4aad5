spec: {replicas: 10}
