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
  scaling:
    # Behind an LLMGateway, set spec.externalScaler of the LLMGateway instead.
    externalScaler:
      tls:
        serverSecretName: noctaya-external-scaler-server
        authenticationRef:
          name: noctaya-external-scaler-mtls
  endpoint: { stallTimeout: 10m }
