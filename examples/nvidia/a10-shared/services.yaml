# A chat model and an embedder, both awake on one A10. Nothing isolates their memory, so their fractions of
# it, 0.78 and 0.14, must add up to less than 1.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen2-5-7b-shared
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-7B-Instruct
  runtime:
    name: vllm-nvidia-a10-shared
    argsOverride: [--gpu-memory-utilization, "0.78", --max-model-len, "8192"]
  resources:
    accelerators: 1                # one of the GPU's two shares
    cpu: "6"
    memory: 24Gi
  scaling:
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 30Gi
    prewarm: true
  endpoint: { stallTimeout: 10m }
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen3-embedding-shared
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen3-Embedding-0.6B
  runtime:
    name: vllm-nvidia-a10-shared
    argsOverride: [--runner, pooling, --gpu-memory-utilization, "0.14", --max-model-len, "4096"]
  resources:
    accelerators: 1
    cpu: "2"
    memory: 8Gi
  scaling:
    min: 1                         # always awake: it is small, and every search needs it
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 5Gi
    prewarm: true
  endpoint: { stallTimeout: 10m }
