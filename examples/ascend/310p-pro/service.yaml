# A small model that shows whether the card serves.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen-310p-pro-validation
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-0.5B-Instruct
  runtime:
    name: vllm-ascend-310p-pro
    argsOverride:
      - --dtype
      - float16                    # the 310P has no bfloat16
      - --max-model-len
      - "2048"
      - --enforce-eager            # no graph compilation: starts sooner
  resources:
    accelerators: 1
    cpu: "4"
    memory: 16Gi
  scaling:
    min: 0
    max: 1
    target: 1
    activationTimeout: 20m         # the first start on a node also pulls the engine's image and downloads the model
  cache:
    strategy: NodeLocalPVC
    size: 10Gi
  endpoint: { stallTimeout: 10m }
