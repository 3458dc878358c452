apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: minilm-tei
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://sentence-transformers/all-MiniLM-L6-v2
      files: { include: ["*.json", model.safetensors, onnx/model.onnx] }
  runtime:
    name: tei
  resources: { accelerators: 0, cpu: 200m, memory: 2Gi }
  scaling: { min: 0, max: 1, activationTimeout: 20m }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
