apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: e2e.taffrail.dev/folder
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: true
---
# The same in another name, and of a size that stays.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: other}
provisioner: e2e.taffrail.dev/folder
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
allowVolumeExpansion: false
