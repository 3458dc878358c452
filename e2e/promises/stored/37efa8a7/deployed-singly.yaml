# As `noctaya deploy SOURCE` of commit 37efa8a7 wrote them, for a node with four A10 cards.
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
kind: LLMService
metadata:
  name: a
  annotations: {serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":600,"ignoresClientPriorities":true}',
    serving.noctaya.io/deployed: '{"request":"6f9f6a0395f05f71","fields":{"metadata":{"labels":{}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority","--served-model-name","a","org/a"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"kernels":true,"readAhead":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{},"engine_words":0,"file_gateway":"","stated":[],"engine_request":"6f9f6a0395f05f71","pool_scales":false}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  namespace: models
spec:
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  runtime:
    name: vllm-nvidia-a10
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
      priority, --served-model-name, a, org/a]
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  scaling: {min: 0, max: 1, activationTimeout: 22m, scaleDownStabilization: 10m, drainTimeout: 5m}
  cache: {size: 21Gi, prewarm: true, replaceStranded: true, kernels: true, readAhead: true}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: b
  annotations: {serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":600}',
    serving.noctaya.io/memory-shortage: 'for lack of spare memory, long requests run one at a time; a shorter context
      needs less', serving.noctaya.io/deployed: '{"request":"486ecbfdd265048c","fields":{"metadata":{"labels":{}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{
      .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","5760"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{},"engine_words":0,"file_gateway":"","stated":[],"engine_request":"486ecbfdd265048c","pool_scales":false}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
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
  scaling: {min: 0, max: 1, activationTimeout: 20m, scaleDownStabilization: 10m, drainTimeout: 5m}
  cache: {size: 6Gi, prewarm: true, replaceStranded: true}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
