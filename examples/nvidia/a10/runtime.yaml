# vLLM on an NVIDIA A10 (24 GB). The label nvidia.com/gpu.product comes from NVIDIA's GPU feature discovery.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-a10
spec:
  family: vllm
  vendor: nvidia
  priority: 100
  container:
    image: vllm/vllm-openai:v0.35.0
    args:                          # the image's entrypoint is "vllm serve"
      - "{{ .Model.Path }}"
      - --served-model-name
      - "{{ .Service.Name }}"
      - --max-model-len            # the longest context that fits; a service's argsOverride wins
      - auto
      - --port
      - "8000"
    port:
      name: http
      containerPort: 8000
  accelerator:
    resourceName: nvidia.com/gpu
    sharing:
      supported: false
    nodeSelector:
      nvidia.com/gpu.product: NVIDIA-A10
  health:
    startup:                       # 20 minutes to load the model
      httpGet: { path: /health, port: http }
      periodSeconds: 1
      failureThreshold: 1200
    readiness:
      httpGet: { path: /health, port: http }
      periodSeconds: 5
    liveness:                      # waits five minutes, as long as vLLM allows for one step
      httpGet: { path: /health_generate, port: http }   # sees a frozen core; /health for an older vLLM
      timeoutSeconds: 10
      failureThreshold: 30
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
  metrics:
    path: /metrics
    port: http
    queueDepth: vllm:num_requests_waiting
    kvCacheUtil: vllm:kv_cache_usage_perc
    running: vllm:num_requests_running
    ttft: vllm:time_to_first_token_seconds
