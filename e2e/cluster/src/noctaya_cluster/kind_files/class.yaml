# Both workers can mount these volumes. Those of kind's own provisioner belong to one node.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: noctaya-shared }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
