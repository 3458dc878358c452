# A small model that shows whether the card serves.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen-910b-validation
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-0.5B-Instruct
  runtime:
    name: vllm-ascend
  resources:
    accelerators: 1
    cpu: "8"
    memory: 32Gi
  scaling:
    min: 0
    max: 1
    target: 10
    activationTimeout: 20m         # the first start on a node also pulls the engine's image and downloads the model
    drainTimeout: 60s              # must be longer than your longest answer
  cache:
    strategy: NodeLocalPVC
    size: 10Gi
  endpoint:
    stallTimeout: 10m
    coldStart:
      heartbeatInterval: 5s
