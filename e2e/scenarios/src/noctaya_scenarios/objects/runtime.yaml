apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: $name}
spec:
  family: custom
  vendor: nvidia
  container:
    image: $image
    args: ["{{ .Model.Path }}", --served-model-name, "{{ .Service.Name }}"]
    env: $env
    port: {containerPort: 8000}
  accelerator: {resourceName: $accelerator}
  health:
    startup: {httpGet: {path: /health, port: http}, periodSeconds: 1, failureThreshold: 120}
    readiness: {httpGet: {path: /health, port: http}, periodSeconds: 1}
  lifecycle: {preStopDrain: $drain, terminationGracePeriodSeconds: 5}
