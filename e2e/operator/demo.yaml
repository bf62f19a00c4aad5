# The cluster that e2e/demo creates.
apiVersion: etcd.taffrail.dev/v1alpha1
kind: EtcdCluster
metadata:
  name: demo
spec:
  replicas: 3
  storage:
    size: 1Gi
