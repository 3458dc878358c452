apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen3-volcano
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen3-0.6B
  runtime:
    name: vllm-nvidia-volcano
  resources:
    cpu: "2"
    memory: 8Gi
  scaling:
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 5Gi
    prewarm: true
  endpoint: { stallTimeout: 10m }
