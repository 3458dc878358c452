# A small model that shows whether both chips of the card serve: two clients that keep asking take two replicas.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen-310p-duo-validation
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-0.5B-Instruct
  runtime:
    name: vllm-ascend-310p-duo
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
    max: 2
    metric: load
    concurrency: 1
    activationTimeout: 20m         # the first start on a node also pulls the engine's image and downloads the model
  cache:
    strategy: NodeLocalPVC         # keeps both replicas on the card's node; PerReplica would let them spread
    size: 10Gi
  endpoint: { stallTimeout: 10m }
