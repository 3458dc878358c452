# A pool of the gateway Pods of the LLMGateway `models`.
apiVersion: inference.networking.k8s.io/v1
kind: InferencePool
metadata:
  name: models
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: models-llmgateway
      serving.noctaya.io/llmgateway: models
  targetPorts:
    - number: 8080
  endpointPickerRef:
    name: models-epp               # the Service of your endpoint picker for this pool
    port: { number: 9002 }
    failureMode: FailOpen          # any of the gateways can take any request
