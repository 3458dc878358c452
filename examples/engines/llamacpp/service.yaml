apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: smollm2-llamacpp
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://HuggingFaceTB/SmolLM2-360M-Instruct-GGUF:Q8_0
  runtime:
    name: llamacpp
  resources: { accelerators: 0, cpu: 200m, memory: 2Gi }
  scaling: { min: 0, max: 1, activationTimeout: 20m }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
