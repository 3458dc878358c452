# As `noctaya deploy deployed-models.yaml` of commit 37efa8a7 wrote them, for a node with A10 cards and one with L4 cards.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-gpu-766f1b
  labels: {serving.noctaya.io/deployed-selector: fdc712fa78660c8f, app.kubernetes.io/created-by: noctaya-deploy}
spec:
  family: vllm
  vendor: nvidia
  priority: -1
  container:
    image: vllm/vllm-openai:v0.35.0
    args: ['{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --port, '8000']
    port: {containerPort: 8000}
  health:
    startup:
      httpGet: {path: /health, port: http}
      periodSeconds: 1
      failureThreshold: 1800
    readiness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
    liveness:
      httpGet: {path: /health_generate, port: http}
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle: {preStopDrain: true}
  accelerator:
    resourceName: nvidia.com/gpu
    nodeSelectorIn:
      nvidia.com/gpu.product: [NVIDIA-A10, NVIDIA-L4]
---
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
spec:
  family: llamacpp
  vendor: nvidia
  priority: -1
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
    args: [--alias, '{{ .Service.Name }}', --host, 0.0.0.0, --port, '8000', --metrics]
    env:
    - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
    - {name: LD_LIBRARY_PATH, value: '/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64'}
    port: {containerPort: 8000}
  health:
    startup:
      httpGet: {path: /health, port: http}
      periodSeconds: 1
      failureThreshold: 1800
    readiness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
    liveness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle: {preStopDrain: true}
  accelerator:
    resourceName: nvidia.com/gpu
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
spec:
  family: vllm
  vendor: nvidia
  priority: -1
  container:
    image: vllm/vllm-openai:v0.35.0
    args: ['{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --port, '8000']
    port: {containerPort: 8000}
  health:
    startup:
      httpGet: {path: /health, port: http}
      periodSeconds: 1
      failureThreshold: 1800
    readiness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
    liveness:
      httpGet: {path: /health_generate, port: http}
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle: {preStopDrain: true}
  accelerator:
    resourceName: nvidia.com/gpu
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata:
  name: models
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"org/a": "chat", "org/b-GGUF": "code", "org/c": "plain"}}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  namespace: models
spec:
  serviceSelector:
    matchLabels: {gateway: models}
  drainTimeout: 5m
  aliases: {org/a: chat, org/b-GGUF: code, org/c: plain}
  authentication:
    secretRef: {name: models-keys, key: keys}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
  labels: {gateway: models, app.kubernetes.io/created-by: noctaya-deploy}
  annotations: {serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":3600,"ignoresClientPriorities":true}',
    serving.noctaya.io/deployed: '{"request":"05b23b4429c41378","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-gpu-766f1b","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"maxCopies":2,"kernels":true,"readAhead":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models","node_selector":"nvidia.com/gpu.product
      in (NVIDIA-A10,NVIDIA-L4)","cache_copies":2},"engine_words":0,"file_gateway":"models","stated":["cache_copies","node_selector"],"engine_request":"ca1adc918bb9f91c","pool_scales":false}'}
  namespace: models
spec:
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  runtime:
    name: vllm-nvidia-gpu-766f1b
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
      priority]
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  scaling: {min: 0, max: 1, activationTimeout: 22m, scaleDownStabilization: 10m, keepWarm: 1h, drainTimeout: 5m}
  cache: {size: 21Gi, prewarm: true, replaceStranded: true, maxCopies: 2, kernels: true, readAhead: true}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: code
  labels: {gateway: models, app.kubernetes.io/created-by: noctaya-deploy}
  annotations: {serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":3600}',
    serving.noctaya.io/memory-shortage: 'for lack of spare memory, long requests run one at a time; a shorter context
      needs less', serving.noctaya.io/deployed: '{"request":"9494dabe3ebf12ce","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{
      .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","5760"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"22a5eac239fcd082","pool_scales":false}'}
  namespace: models
spec:
  model:
    source: {uri: 'hf://org/b-GGUF'}
    task: generate
  runtime:
    name: llamacpp-nvidia-a10
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '40960', --parallel, '4', --kv-unified,
      --slot-prompt-similarity, '0.000001', --cache-ram, '5760']
  resources: {accelerators: 1, cpu: '4', memory: 13Gi}
  scaling: {min: 0, max: 1, activationTimeout: 20m, scaleDownStabilization: 10m, keepWarm: 1h, drainTimeout: 5m}
  cache: {size: 6Gi, prewarm: true, replaceStranded: true}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: plain
  labels: {gateway: models, app.kubernetes.io/created-by: noctaya-deploy}
  annotations: {serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/c"],"sleepAfter":3600,"ignoresClientPriorities":true}',
    serving.noctaya.io/deployed: '{"request":"14ad3616db207712","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/c"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"kernels":true,"readAhead":false},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"689fcfc165ddcd12","pool_scales":false}'}
  namespace: models
spec:
  model:
    source: {uri: 'hf://org/c'}
    task: generate
  runtime:
    name: vllm-nvidia-a10
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
      priority]
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  scaling: {min: 0, max: 1, activationTimeout: 22m, scaleDownStabilization: 10m, keepWarm: 1h, drainTimeout: 5m}
  cache: {size: 21Gi, prewarm: true, replaceStranded: true, kernels: true, readAhead: false}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
---
apiVersion: v1
kind: Secret
metadata: {name: models-keys, namespace: models}
data: {keys: c2stYmViNjJkY2NjMDJjZmFlNWI2NzlmMDNkMGJmZWYzNTQ4OGNiNTkyMzc4MjA2NWFjIG5hbWU9bGFwdG9wCnNrLTFkZTE4YzdlOWQxOThlZGE3NTA2Y2Y4N2UwY2RmZmM4ZjcyMDRmY2YyMzMyYmU0ZiBuYW1lPWJhdGNoIHJwbT02MAo=,
  keys.deployed: NzI5NTkyM2U0NGVlYmVmZTk4YzYxMjgwMjU5ZWZhZDQ1YWMzNmMzMGViZjczNDY2MzFjMTU0NDY2NTdmYzQzYgpkMmUxMzJjMzU2YzliOThhODc4Nzk1NzNhYjJhN2UxMGViZWZiMGMwMGM1YWNhM2MwMmQ3Yzk2NzQ3OWY2YWE1Cg==}
