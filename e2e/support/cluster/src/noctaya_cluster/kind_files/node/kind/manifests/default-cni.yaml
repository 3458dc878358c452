# Stands in for kindnetd, which has no package. It routes Pods, enforces NetworkPolicies, and requests as much.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: pod-routes }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view } # Pods and policies
subjects: [{ kind: ServiceAccount, name: kube-proxy, namespace: kube-system }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: pod-routes, namespace: kube-system }
spec:
  selector:
    matchLabels: { app: pod-routes }
  template:
    metadata:
      labels: { app: pod-routes }
    spec:
      hostNetwork: true
      serviceAccountName: kube-proxy # it may watch nodes
      tolerations: [{ operator: Exists }]
      containers:
        - name: routes
          image: noctaya.invalid/noctaya/pod-routes:1
          command: [pod-routes]
          env:
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          resources:
            requests: { cpu: 100m, memory: 50Mi }
          securityContext:
            capabilities: { add: [NET_ADMIN] }
          volumeMounts:
            - { name: cni, mountPath: /etc/cni/net.d }
            - { name: kubectl, mountPath: /usr/bin/kubectl, readOnly: true }
        - name: policies
          image: noctaya.invalid/noctaya/pod-routes:1
          command: [kube-router, --run-firewall, --run-router=false, --run-service-proxy=false]
          env:
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          securityContext:
            capabilities: { add: [NET_ADMIN] }
      volumes:
        - { name: cni, hostPath: { path: /etc/cni/net.d, type: DirectoryOrCreate } }
        - { name: kubectl, hostPath: { path: /usr/bin/kubectl } }
