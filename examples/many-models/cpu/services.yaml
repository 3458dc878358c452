# Three small models, of 0.4 to 0.7 GB each, asleep until a request names them.
# `cpu` is a request, not a limit: an engine uses all free cores, and the three fit a kind node with two.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: smollm2-360m
  labels: { gateway: models }
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://HuggingFaceTB/SmolLM2-360M-Instruct-GGUF
      files: { include: [smollm2-360m-instruct-q8_0.gguf] }
  runtime:
    name: llamacpp-server
    argsOverride: [--model, "{{ .Model.Path }}/smollm2-360m-instruct-q8_0.gguf"]
  resources: { accelerators: 0, cpu: 200m, memory: 2Gi }
  scaling: { min: 0, max: 1, target: 4 }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen2-5
  labels: { gateway: models }
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen2.5-0.5B-Instruct-GGUF
      files: { include: [qwen2.5-0.5b-instruct-q4_k_m.gguf] }
  runtime:
    name: llamacpp-server
    argsOverride: [--model, "{{ .Model.Path }}/qwen2.5-0.5b-instruct-q4_k_m.gguf"]
  resources: { accelerators: 0, cpu: 200m, memory: 2Gi }
  scaling: { min: 0, max: 1, target: 4 }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen3
  labels: { gateway: models }
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen3-0.6B-GGUF
      files: { include: [Qwen3-0.6B-Q8_0.gguf] }
  runtime:
    name: llamacpp-server
    argsOverride: [--model, "{{ .Model.Path }}/Qwen3-0.6B-Q8_0.gguf"]
  resources: { accelerators: 0, cpu: 200m, memory: 2Gi }
  scaling: { min: 0, max: 1, target: 4 }
  cache: { size: 2Gi, prewarm: true }
  endpoint: { stallTimeout: 10m }
