# Three models on one A10. One is awake, and the others wait in host memory: 62 GiB for all three.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-7B-Instruct
  runtime:
    name: vllm-nvidia-a10-standby
  resources:
    accelerators: 1                # one of the GPU's three shares
    cpu: "2"
    memory: 24Gi                   # at least the weights plus 4Gi
  scaling:
    standby: 8h
    min: 1                         # always in host memory; it still yields the GPU
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 30Gi
    prewarm: true                  # else the engine downloads while it holds the GPU
  endpoint: { stallTimeout: 10m }
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: coder
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-Coder-7B-Instruct
  runtime:
    name: vllm-nvidia-a10-standby
  resources:
    accelerators: 1
    cpu: "2"
    memory: 24Gi
  scaling:
    standby: 8h
    yieldAfterIdle: 20s            # agents pause between their requests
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
  name: small
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: modelscope://Qwen/Qwen2.5-3B-Instruct
  runtime:
    name: vllm-nvidia-a10-standby
  resources:
    accelerators: 1
    cpu: "2"
    memory: 14Gi
  scaling:
    standby: 1h
    activationTimeout: 20m
  cache:
    strategy: NodeLocalPVC
    size: 30Gi
    prewarm: true
  endpoint: { stallTimeout: 10m }
