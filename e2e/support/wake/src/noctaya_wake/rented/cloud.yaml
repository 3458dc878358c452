apiVersion: karpenter.kwok.sh/v1alpha1
kind: KWOKNodeClass
metadata: {name: default}
spec:
  # Long enough for the status to show that a node is coming.
  nodeRegistrationDelay: 10s
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: gp3
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: ebs.csi.aws.com
volumeBindingMode: WaitForFirstConsumer
---
# The node on which the operator, KEDA and Karpenter themselves would run.
apiVersion: v1
kind: Node
metadata:
  name: system
  labels: {kubernetes.io/hostname: system}
  annotations: {csi.volume.kubernetes.io/nodeid: '{"ebs.csi.aws.com":"i-0"}'}
spec:
  taints: [{key: CriticalAddonsOnly, effect: NoSchedule}]
status:
  allocatable: {cpu: "2", memory: 8Gi, pods: "30"}
