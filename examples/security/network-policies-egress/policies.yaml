# For namespaces that deny outgoing connections too. Add your trace collector if you have one.
# With remote models, apply examples/security/network-policies-remote.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-dns
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
  policyTypes: [Egress]
  # No destination: DNS may be a Pod or a cache on the node. OpenShift's listens on 5353.
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
        - {protocol: UDP, port: 5353}
        - {protocol: TCP, port: 5353}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-gateway-egress
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/gateway, operator: Exists}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/runtime, operator: Exists}
    - to:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/scaler, operator: Exists}
      ports:
        - {protocol: TCP, port: 9091}
    - to:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/gateway, operator: Exists}
      ports:
        - {protocol: TCP, port: 8080}
---
# Engines may not download for themselves, so services here need `cache.prewarm: true`, the strategy PerReplica,
# or weights on a claim. Narrow this rule and the next to your hub, bucket or proxy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-prewarm-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
    matchExpressions:
      - {key: batch.kubernetes.io/job-name, operator: Exists}
  policyTypes: [Egress]
  egress:
    - {}
---
# With `cache.strategy: PerReplica`, the download runs in the engine's Pod, so the engine gets this access too.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-replica-download-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
      serving.noctaya.io/per-replica: "true"
  policyTypes: [Egress]
  egress:
    - {}
