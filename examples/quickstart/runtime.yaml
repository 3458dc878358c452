# How llama.cpp serves a GGUF file on a CPU. Cluster-wide and reusable: services choose it by name or by vendor.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp-cpu
spec:
  family: llamacpp
  vendor: cpu
  container:
    image: noctaya.invalid/noctaya/llamacpp-server:0.13.0
    command: [noctaya-llamacpp]
    args:
      - --model
      - "{{ .Model.Path }}"
      - --alias
      - "{{ .Service.Name }}"
      - --port
      - "8000"
      - --parallel
      - "4"
    port:
      containerPort: 8000
  podSecurity:
    level: restricted            # the image runs as user 65532, without rights
  health:
    startup:
      httpGet: { path: /health, port: http }
      periodSeconds: 1
      failureThreshold: 120
    readiness:
      httpGet: { path: /health, port: http }
      periodSeconds: 5
    liveness:                      # replaces an engine that has not answered for a minute
      httpGet: { path: /health, port: http }
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
    engineDrains: true           # this server finishes its answers after SIGTERM
