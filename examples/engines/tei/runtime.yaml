# Text Embeddings Inference on x86 CPUs.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: tei
spec:
  family: tei
  vendor: cpu
  priority: -1                     # services that select by vendor keep their runtime
  container:
    image: ghcr.io/huggingface/text-embeddings-inference:cpu-1.9.4
    args:
      - --model-id
      - "{{ .Model.Path }}"
      - --served-model-name
      - "{{ .Service.Name }}"
      - --hostname
      - "0.0.0.0"
      - --port
      - "8000"
    env:
      - { name: MAX_CONCURRENT_REQUESTS, value: "4096" }   # so that only endpoint.maxQueue limits the queue
    port:
      containerPort: 8000
  wakePaths: [/]                   # Hugging Face's clients post to the root
  health:
    readiness:
      httpGet: { path: /health, port: http }
      timeoutSeconds: 10
    liveness:                      # replaces an engine that has not answered for a minute
      httpGet: { path: /metrics, port: http }   # /health waits behind the running batch
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
