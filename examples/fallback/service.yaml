# Qwen3-8B on an NVIDIA runtime that the cluster has. The remote model answers while this service can't.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
  labels: {gateway: models}
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen3-8B
  runtime:
    selector:
      vendor: [nvidia]
    argsOverride: [--max-model-len, "8192"]
  scaling:
    activationTimeout: 20m
  cache:
    size: 30Gi
    prewarm: true
  endpoint:
    stallTimeout: 10m
    fallback: hosted
    fallbackAfter: 2s    # how long a request waits for chat first
    requestsToWake: 3    # so many requests within ten minutes start chat
