# Kthena's router sends requests for qwen3 to the gateway Pods of the LLMGateway `models`.
apiVersion: networking.serving.volcano.sh/v1alpha1
kind: ModelServer
metadata:
  name: models
spec:
  inferenceEngine: vLLM            # Kthena requires an engine's name, and has none for a gateway
  workloadSelector:
    matchLabels:
      app.kubernetes.io/name: models-llmgateway
      serving.noctaya.io/llmgateway: models
  workloadPort: { port: 8080 }
---
apiVersion: networking.serving.volcano.sh/v1alpha1
kind: ModelRoute
metadata:
  name: qwen3
spec:
  modelName: qwen3
  rules:
    - name: noctaya
      targetModels:
        - modelServerName: models
