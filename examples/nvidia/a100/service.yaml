# Qwen3-8B on one A100, asleep until somebody asks.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen3-8b-a100
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen3-8B         # or hf://Qwen/Qwen3-8B
  runtime:
    name: vllm-nvidia-a100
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
    size: 60Gi
    prewarm: true                  # download before the first request, without holding the device
  endpoint: { stallTimeout: 10m }
