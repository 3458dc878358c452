# What an Application Load Balancer needs for cold starts.
# The first object belongs in your Gateway's namespace, and the Gateway names it in spec.infrastructure.parametersRef.
apiVersion: gateway.k8s.aws/v1
kind: LoadBalancerConfiguration
metadata:
  name: models
spec:
  loadBalancerAttributes:
    - key: idle_timeout.timeout_seconds
      value: "3600"                # a request without a stream is silent until its answer; the default is 60
---
apiVersion: gateway.k8s.aws/v1
kind: TargetGroupConfiguration
metadata:
  name: models
spec:
  targetReference: { name: models }
  defaultConfiguration:
    targetType: ip                 # the Service has no node port
    healthCheckConfig: { healthCheckPath: /readyz }
