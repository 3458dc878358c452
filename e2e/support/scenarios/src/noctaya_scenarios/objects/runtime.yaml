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
    # With the default timeout, a stub that gets no CPU for 3 s would stop being ready.
    readiness: {httpGet: {path: /health, port: http}, periodSeconds: 1, timeoutSeconds: 10}
  lifecycle: {preStopDrain: $drain, terminationGracePeriodSeconds: 5}
