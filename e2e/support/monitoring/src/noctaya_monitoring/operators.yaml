# The chart's metrics Service. The operators run outside the cluster, so its Endpoints are written by hand.
apiVersion: v1
kind: Service
metadata:
  name: noctaya-metrics
  namespace: noctaya-system
  labels:
    app.kubernetes.io/name: noctaya
    app.kubernetes.io/instance: noctaya
    app.kubernetes.io/component: controller-manager
spec:
  ports:
    - {name: metrics, port: 8080}
---
apiVersion: v1
kind: Endpoints
metadata:
  name: noctaya-metrics
  namespace: noctaya-system
subsets:
  - addresses:
      - ip: 239.255.255.1
      - ip: 239.255.255.2
    ports:
      - {name: metrics, port: 8080}
