# No node has this accelerator, so the Pod of a woken service stays Pending.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: gpu
spec:
  family: custom
  vendor: nvidia
  accelerator:
    resourceName: nvidia.com/gpu
  container:
    image: example.com/slow:1
    args: ["{{ .Model.Path }}"]
    port: {}
  health:
    readiness:
      httpGet: {path: /health, port: 8000}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata:
  name: all
  namespace: models
spec:
  replicas: 2
