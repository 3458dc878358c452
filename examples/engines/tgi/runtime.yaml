# Text Generation Inference on an NVIDIA GPU.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: tgi
spec:
  family: tgi
  vendor: nvidia
  priority: -1                     # services that select by vendor keep their runtime
  container:
    image: ghcr.io/huggingface/text-generation-inference:3.3.7
    args:
      - --model-id
      - "{{ .Model.Path }}"
      - --hostname
      - "0.0.0.0"
      - --port
      - "8000"
    env:
      - { name: MAX_CONCURRENT_REQUESTS, value: "4096" }   # so that only endpoint.maxQueue limits the queue
    port:
      containerPort: 8000
  accelerator:
    resourceName: nvidia.com/gpu
  wakePaths: [/]                   # Hugging Face's clients post to the root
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
