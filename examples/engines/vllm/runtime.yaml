# vLLM on an NVIDIA GPU. The image's entrypoint is "vllm serve".
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm
spec:
  family: vllm
  vendor: nvidia
  priority: -1                     # services that select by vendor keep their runtime
  container:
    image: vllm/vllm-openai:v0.35.0
    args:
      - "{{ .Model.Path }}"
      - --served-model-name
      - "{{ .Service.Name }}"
      - --port
      - "8000"
      - --max-model-len            # the longest context that fits; a service's argsOverride wins
      - auto
    port:
      containerPort: 8000
  accelerator:
    resourceName: nvidia.com/gpu
  health:
    readiness:
      httpGet: { path: /health, port: http }
      timeoutSeconds: 10
    liveness:                      # waits five minutes, as long as vLLM allows for one step
      httpGet: { path: /health_generate, port: http }   # sees a frozen core; /health for an older vLLM
      timeoutSeconds: 10
      failureThreshold: 30
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
