# llama.cpp on CPUs. Each service's URI names its GGUF file or quantisation.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp
spec:
  family: llamacpp
  vendor: cpu
  priority: -1                     # services that select by vendor keep their runtime
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-v1.0.0-b12359-b1b770d
    args:
      - --alias
      - "{{ .Service.Name }}"
      - --host
      - "0.0.0.0"
      - --port
      - "8000"
      - --metrics
    env:
      - name: LLAMA_ARG_THREADS_HTTP   # in older builds, waiting requests leave no thread for /health
        value: "256"
    port:
      containerPort: 8000
  health:
    readiness:
      httpGet: { path: /health, port: http }
      timeoutSeconds: 10
    liveness:                      # replaces an engine that has not answered for a minute
      httpGet: { path: /health, port: http }
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
