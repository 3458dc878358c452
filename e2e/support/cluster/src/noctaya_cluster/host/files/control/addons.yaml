# What a usable cluster has besides Kubernetes itself. $dns and $control are addresses.
apiVersion: v1
kind: Service
metadata: { name: kube-dns, namespace: kube-system, labels: { k8s-app: kube-dns } }
spec:
  clusterIP: $dns
  ports:
    - { name: dns, port: 53, protocol: UDP }
    - { name: dns-tcp, port: 53, protocol: TCP }
---
# No pods: cluster DNS is a process of the control plane.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: kube-dns, namespace: kube-system, labels: { kubernetes.io/service-name: kube-dns } }
addressType: IPv4
endpoints:
  - addresses: ["$control"]
ports:
  - { name: dns, port: 53, protocol: UDP }
  - { name: dns-tcp, port: 53, protocol: TCP }
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations: { storageclass.kubernetes.io/is-default-class: "true" }
provisioner: noctaya.io/folder
reclaimPolicy: Delete
volumeBindingMode: WaitForFirstConsumer
---
# Both nodes can mount it: they are one machine.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: noctaya-shared }
provisioner: noctaya.io/folder
reclaimPolicy: Delete
volumeBindingMode: WaitForFirstConsumer
