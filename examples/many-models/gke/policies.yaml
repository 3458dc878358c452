# What GKE's load balancer needs for cold starts and streams.
apiVersion: networking.gke.io/v1
kind: GCPBackendPolicy
metadata:
  name: models
spec:
  targetRef: { group: "", kind: Service, name: models }
  default:
    timeoutSec: 3600               # for the cold start and the whole answer; the default is 30
---
apiVersion: networking.gke.io/v1
kind: HealthCheckPolicy
metadata:
  name: models
spec:
  targetRef: { group: "", kind: Service, name: models }
  default:
    config:
      type: HTTP
      httpHealthCheck: { port: 8080, requestPath: /readyz }
