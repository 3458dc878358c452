# Everything of Noctaya's in this namespace is closed, then opened along the ways that requests, demand and progress take.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-default-deny-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
  policyTypes: [Ingress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-client-to-gateway
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/gateway, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              serving.noctaya.io/client-access: "true"
      ports:
        - {protocol: TCP, port: 8080}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-gateway-to-backend
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/runtime, operator: Exists}
      # With standby, the operator's own policy admits the service's gateways and no others.
      - {key: serving.noctaya.io/standby, operator: DoesNotExist}
  policyTypes: [Ingress]
  # No port: a runtime may name and number its port as it likes.
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/gateway, operator: Exists}
---
# A gateway that stops asks one that stays whether its requests wait in vain.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-gateway-to-gateway
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/gateway, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/gateway, operator: Exists}
      ports:
        - {protocol: TCP, port: 8080}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-gateway-to-aggregate-scaler
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/scaler, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - {key: serving.noctaya.io/gateway, operator: Exists}
      ports:
        - {protocol: TCP, port: 9091}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-keda-to-gateway-scaler
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/gateway, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: keda
          podSelector:
            matchLabels:
              app: keda-operator
      ports:
        - {protocol: TCP, port: 9090}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-keda-to-aggregate-scaler
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/scaler, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: keda
          podSelector:
            matchLabels:
              app: keda-operator
      ports:
        - {protocol: TCP, port: 9090}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-operator-to-prewarm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
    matchExpressions:
      - {key: serving.noctaya.io/llmservice, operator: Exists}
      - {key: serving.noctaya.io/runtime, operator: DoesNotExist}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: noctaya-system
          podSelector:
            matchLabels:
              app.kubernetes.io/component: controller-manager
      ports:
        - {protocol: TCP, port: 8080}
        - {protocol: TCP, port: 8081}
---
# Progress and errors of a download in the engine's Pod.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-operator-to-replica-download
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: noctaya
      serving.noctaya.io/per-replica: "true"
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: noctaya-system
          podSelector:
            matchLabels:
              app.kubernetes.io/component: controller-manager
      ports:
        - {protocol: TCP, port: 8094}
---
# Ids and first bytes of activations, for the status of the service.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: noctaya-allow-operator-to-gateway
spec:
  podSelector:
    matchExpressions:
      - {key: serving.noctaya.io/gateway, operator: Exists}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: noctaya-system
          podSelector:
            matchLabels:
              app.kubernetes.io/component: controller-manager
      ports:
        - {protocol: TCP, port: 8080}
        - {protocol: TCP, port: operations} # if the gateway has one
