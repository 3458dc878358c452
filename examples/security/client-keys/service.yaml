apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen2.5-0.5B-Instruct
  runtime:
    selector:
      vendor: [nvidia]
  endpoint:
    stallTimeout: 10m
    isolateEngine: true      # or any Pod could call the engine without a key
    authentication:
      secretRef:
        name: chat-client-keys
        key: keys
