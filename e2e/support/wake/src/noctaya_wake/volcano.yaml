# The one node of the fleet under Volcano, and its storage.
apiVersion: v1
kind: Node
metadata:
  name: gpus
  labels:
    kubernetes.io/hostname: gpus
    kubernetes.io/os: linux
    topology.kubernetes.io/zone: a
    nvidia.com/gpu.product: NVIDIA-L4
    nvidia.com/gpu.memory: "23034"
  annotations: {csi.volume.kubernetes.io/nodeid: '{"ebs.csi.aws.com":"i-0"}'}
status:
  conditions: [{type: Ready, status: "True"}]
---
# Volcano places no Pod with a volume on a node that lacks this object.
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: gpus}
spec:
  drivers: [{name: ebs.csi.aws.com, nodeID: i-0}]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: gp3
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: ebs.csi.aws.com
volumeBindingMode: WaitForFirstConsumer
