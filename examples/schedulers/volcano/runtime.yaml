# vLLM on whole GPUs, in the Volcano queue of queue.yaml.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-volcano
spec:
  family: vllm
  vendor: nvidia
  priority: -1                     # services that select by vendor keep their runtime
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
    scheduler: { name: volcano, queue: team }
  health:
    startup:                       # 20 minutes to load the model
      httpGet: { path: /health, port: http }
      periodSeconds: 1
      failureThreshold: 1200
    liveness:                      # waits five minutes, as long as vLLM allows for one step
      httpGet: { path: /health_generate, port: http }   # sees a frozen core; /health for an older vLLM
      timeoutSeconds: 10
      failureThreshold: 30
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
