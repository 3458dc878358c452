# llama.cpp with Vulkan, on a render node that a generic device plugin offers under a name of your choice.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vulkan
spec:
  family: llamacpp
  vendor: intel                    # or amd
  accelerator:
    resourceName: devic.es/dri-render   # as `kubectl describe node` lists it
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-vulkan-v1.0.0-b12359-b1b770d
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
