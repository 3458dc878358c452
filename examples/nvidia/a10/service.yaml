# Qwen2.5-7B-Instruct on one A10, asleep until somebody asks.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen2-5-7b-a10
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-7B-Instruct         # or hf://Qwen/Qwen2.5-7B-Instruct
  runtime:
    name: vllm-nvidia-a10
  resources:
    accelerators: 1
    cpu: "8"
    memory: 32Gi
  scaling:
    min: 0
    max: 1
    target: 10
    activationTimeout: 20m         # the first start on a node also pulls the engine's image; the default of 5m is short for that
  cache:
    strategy: NodeLocalPVC
    size: 30Gi
    prewarm: true                  # download before the first request, without holding the device
  endpoint: { stallTimeout: 10m }
