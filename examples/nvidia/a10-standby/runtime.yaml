# vLLM on an NVIDIA A10 (24 GB) that the device plugin offers three times, as nvidia.com/gpu.shared.
# docs/reference/standby.md says how to set up the node and the namespace.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-a10-standby
spec:
  family: vllm
  vendor: nvidia
  priority: -1                     # services that select by vendor keep a whole GPU
  container:
    image: vllm/vllm-openai:v0.35.0
    args:                          # the image's entrypoint is "vllm serve"
      - "{{ .Model.Path }}"
      - --served-model-name
      - "{{ .Service.Name }}"
      - --max-model-len
      - auto
      - --gpu-memory-utilization   # leaves 2 GB for each of the two models on standby
      - "0.8"
      - --port
      - "8000"
    port:
      name: http
      containerPort: 8000
  accelerator:
    resourceName: nvidia.com/gpu.shared
    nodeSelector:
      nvidia.com/gpu.product: NVIDIA-A10
  health:
    startup:                       # 20 minutes to load the model, without the wait for the GPU
      httpGet: { path: /health, port: http }
      periodSeconds: 1
      failureThreshold: 1200
  lifecycle:
    preStopDrain: true
