# llama.cpp's own image on CPUs. Which file it loads is each service's to say: a repository of GGUF files has several.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp-server
spec:
  family: llamacpp
  vendor: cpu
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-v1.0.0-b12359-b1b770d
    args:
      - --host
      - "0.0.0.0"
      - --port
      - "8000"
      - --alias
      - "{{ .Service.Name }}"
    env:
      - name: LLAMA_ARG_THREADS_HTTP   # in older builds, waiting requests leave no thread for /health
        value: "256"
    port:
      containerPort: 8000
  health:
    startup:
      httpGet: { path: /health, port: http }
      periodSeconds: 1
      failureThreshold: 300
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
