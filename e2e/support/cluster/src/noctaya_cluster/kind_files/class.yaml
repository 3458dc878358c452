# kind's own provisioner makes and removes the volumes of both classes.
# Those of `standard` belong to one node. Those of `noctaya-shared` lie in a folder that all nodes mount.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: noctaya-shared }
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
