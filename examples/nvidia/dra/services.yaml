# An embedder in 4Gi of a 24 GB GPU. The scheduler reserves the fraction; the flags keep the engine within it.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen3-embedding-dra
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen3-Embedding-0.6B
  runtime:
    name: vllm-nvidia-dra
    argsOverride: [--runner, pooling, --gpu-memory-utilization, "0.14", --max-model-len, "4096", --kv-cache-memory-bytes, "1073741824"]
  resources:
    fraction: { memory: 4Gi }
    cpu: "2"
    memory: 8Gi
  scaling:
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 5Gi
    prewarm: true
  endpoint: { stallTimeout: 10m }
