apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: smollm2-vulkan
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://HuggingFaceTB/SmolLM2-360M-Instruct-GGUF:Q8_0
  runtime:
    name: vulkan
  resources: { accelerators: 1, cpu: 500m, memory: 3Gi }   # an integrated GPU takes its memory from this RAM
  scaling: { min: 0, max: 1, activationTimeout: 20m }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
