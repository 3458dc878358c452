# Two processes outside the fleet, published by hand: another project's controller, and a gateway with standby.
apiVersion: v1
kind: Service
metadata:
  name: karpenter
  namespace: kube-system
  labels: {app.kubernetes.io/name: karpenter}
spec:
  ports: [{name: http, port: 8080}]
---
apiVersion: v1
kind: Endpoints
metadata:
  name: karpenter
  namespace: kube-system
subsets:
  - addresses: [{ip: "${foreign}"}]
    ports: [{name: http, port: 8080}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: karpenter
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels: {app.kubernetes.io/name: karpenter}
  endpoints: [{port: http, path: /metrics}]
---
apiVersion: v1
kind: Service
metadata:
  name: residents
  namespace: models
  labels:
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmgateway: residents
spec:
  ports: [{name: http, port: 8080}]
---
apiVersion: v1
kind: Endpoints
metadata:
  name: residents
  namespace: models
subsets:
  - addresses: [{ip: "${standby}"}]
    ports: [{name: http, port: 8080}]
