# The objects of deployed.yaml, and what the operator of commit 3134a243 made of them on a real API server.
# All models run, `chat` twice. Left out: the ids that the server assigns, and every status but the services'.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
spec:
  accelerator:
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
    resourceName: nvidia.com/gpu
  container:
    args: [--alias, '{{ .Service.Name }}', --host, 0.0.0.0, --port, '8000', --metrics]
    env:
    - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
    - {name: LD_LIBRARY_PATH, value: '/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64'}
    image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
    port: {containerPort: 8000, name: http}
  family: llamacpp
  health:
    liveness:
      failureThreshold: 6
      httpGet: {path: /health, port: http}
      terminationGracePeriodSeconds: 2
      timeoutSeconds: 10
    readiness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
    startup:
      failureThreshold: 1800
      httpGet: {path: /health, port: http}
      periodSeconds: 1
  lifecycle: {preStopDrain: true}
  priority: -1
  vendor: nvidia
---
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
spec:
  accelerator:
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
    resourceName: nvidia.com/gpu
  container:
    args: ['{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --port, '8000']
    image: vllm/vllm-openai:v0.35.0
    port: {containerPort: 8000, name: http}
  family: vllm
  health:
    liveness:
      failureThreshold: 6
      httpGet: {path: /health_generate, port: http}
      terminationGracePeriodSeconds: 2
      timeoutSeconds: 10
    readiness:
      httpGet: {path: /health, port: http}
      timeoutSeconds: 10
    startup:
      failureThreshold: 1800
      httpGet: {path: /health, port: http}
      periodSeconds: 1
  lifecycle: {preStopDrain: true}
  priority: -1
  vendor: nvidia
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata:
  name: models
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"org/a": "chat", "org/b-GGUF": "code", "org/c": "plain-vllm", "org/d-GGUF": "plain-llama"}}'}
spec:
  accessLog: cold
  aliases: {org/a: chat, org/b-GGUF: code, org/c: plain-vllm, org/d-GGUF: plain-llama}
  authentication:
    secretRef: {key: keys, name: models-keys}
  drainTimeout: 5m
  replicas: 1
  serviceSelector:
    matchLabels: {gateway: models}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  annotations: {serving.noctaya.io/deployed: '{"request":"22d4bea9e2070e72","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--max-num-seqs","8"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":3,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m","metric":"load","concurrency":8},"cache":{"size":"21Gi","strategy":"PerReplica","prewarm":true,"replaceStranded":true,"kernels":true},"endpoint":{"stallTimeout":"10m","maxQueue":3072,"fallback":"code","overflowAfter":"5s"}}},"embeds":false,"options":{"concurrency":8,"max_replicas":3,"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[]}', serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":3600}'}
spec:
  cache: {kernels: true, prewarm: true, replaceStranded: true, size: 21Gi, strategy: PerReplica}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    fallback: code
    maxQueue: 3072
    openAICompatible: true
    overflowAfter: 5s
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --max-num-seqs, '8']
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, concurrency: 8, drainTimeout: 5m, keepWarm: 1h, max: 3, maxWait: 1m, metric: load, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T01:15:41Z', message: 2 replicas are ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T01:15:41Z', message: ScaledObject chat is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  - {lastTransitionTime: '2026-12-31T01:14:35Z', message: code answers while this service can't, observedGeneration: 1, reason: FallbackConfigured, status: 'True', type: Fallback}
  desiredReplicas: 2
  endpointURL: http://chat.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 126ms, start: 2s, total: 2.126s}
    outcome: Succeeded
    pod: chat-787948fffb-tjt5t
    ready: '2026-12-31T01:15:44Z'
    replicasWritten: '2026-12-31T01:15:41.874Z'
    requested: '2026-12-31T01:15:41.874Z'
    scheduled: '2026-12-31T01:15:42Z'
    started: '2026-12-31T01:15:44Z'
  model: {revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, uri: 'hf://org/a'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T01:14:37Z', revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, startedAt: '2026-12-31T01:14:32Z', state: Complete}
  replicas: 2
  resolvedRuntime: vllm-nvidia-a10
  usage:
    acceleratorSeconds: {idle: 0.515, saved: 71.476, starting: 2.057}
    accelerators: {idle: 2}
    asOf: '2026-12-31T01:15:44.780Z'
    history:
    - {accelerators: 1, from: '2026-12-31T01:15:43.208Z', node: node-a, state: Starting, until: '2026-12-31T01:15:43.780Z'}
    - {accelerators: 2, from: '2026-12-31T01:15:43.780Z', node: node-a, state: Starting, until: '2026-12-31T01:15:44.265Z'}
    - {accelerators: 1, from: '2026-12-31T01:15:44.265Z', node: node-a, state: Awake, until: '2026-12-31T01:15:44.780Z'}
    - {accelerators: 1, from: '2026-12-31T01:15:44.265Z', node: node-a, state: Starting, until: '2026-12-31T01:15:44.780Z'}
    - {accelerators: 2, from: '2026-12-31T01:15:44.780Z', node: node-a, state: Awake}
    replicaSeconds: {idle: 0.515, saved: 71.476, starting: 2.057}
    replicas: {idle: 2}
    share: 1
    since: '2026-12-31T01:14:31.732Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: code
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  annotations: {serving.noctaya.io/deployed: '{"request":"28a9d22384a307f9","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{ .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","81920","--cache-ram","512","--parallel","2"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":1,"max":2,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m","metric":"load","concurrency":2},"cache":{"size":"6Gi","strategy":"PerReplica","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":2048}}},"embeds":false,"options":{"concurrency":2,"min_replicas":1,"max_replicas":2,"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[]}', serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":18161336320,"deviceMemory":18161336320,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":31536000}'}
spec:
  cache: {prewarm: true, replaceStranded: true, size: 6Gi, strategy: PerReplica}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 2048
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/b-GGUF'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 13Gi}
  runtime:
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '81920', --cache-ram, '512', --parallel, '2']
    name: llamacpp-nvidia-a10
  scaling: {activationTimeout: 20m, concurrency: 2, drainTimeout: 5m, keepWarm: 1h, max: 2, maxWait: 1m, metric: load, min: 1, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T01:15:45Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T01:15:41Z', message: ScaledObject code is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  desiredReplicas: 1
  endpointURL: http://code.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 1.621s, total: 1.621s}
    outcome: Succeeded
    pod: code-6c9d7bfc96-kv2b8
    ready: '2026-12-31T01:15:44Z'
    replicasWritten: '2026-12-31T01:15:42.379Z'
    requested: '2026-12-31T01:15:42.379Z'
    scheduled: '2026-12-31T01:15:42.379Z'
    started: '2026-12-31T01:15:44Z'
  model: {revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, uri: 'hf://org/b-GGUF'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T01:14:36Z', revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, startedAt: '2026-12-31T01:14:32Z', state: Complete}
  replicas: 1
  resolvedRuntime: llamacpp-nvidia-a10
  usage:
    acceleratorSeconds: {saved: 71.257, starting: 1.322}
    accelerators: {idle: 1}
    asOf: '2026-12-31T01:15:44.491Z'
    history:
    - {accelerators: 1, from: '2026-12-31T01:15:43.169Z', node: node-a, state: Starting, until: '2026-12-31T01:15:44.491Z'}
    - {accelerators: 1, from: '2026-12-31T01:15:44.491Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 71.257, starting: 1.322}
    replicas: {idle: 1}
    share: 1
    since: '2026-12-31T01:14:31.912Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: plain-llama
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  annotations: {serving.noctaya.io/deployed: '{"request":"1b61be477d601c12","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/d-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{ .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","512"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m","concurrency":1},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024}}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[]}', serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/d-GGUF"],"sleepAfter":3600}'}
spec:
  cache: {prewarm: true, replaceStranded: true, size: 6Gi, strategy: NodeLocalPVC}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 1024
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/d-GGUF'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 13Gi}
  runtime:
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '40960', --parallel, '4', --kv-unified, --slot-prompt-similarity, '0.000001', --cache-ram, '512']
    name: llamacpp-nvidia-a10
  scaling: {activationTimeout: 20m, concurrency: 1, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T01:15:44Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T01:14:32Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T01:15:44Z', message: ScaledObject plain-llama is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T01:14:32Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://plain-llama.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: plain-llama-7b4dd674c7-dsknc
    ready: '2026-12-31T01:15:47.239Z'
    replicasWritten: '2026-12-31T01:15:47.239Z'
    requested: '2026-12-31T01:15:47.239Z'
    scheduled: '2026-12-31T01:15:47.239Z'
    started: '2026-12-31T01:15:47.239Z'
  model: {revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, uri: 'hf://org/d-GGUF'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T01:14:38Z', node: node-a, revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, startedAt: '2026-12-31T01:14:33Z', state: Complete}
  replicas: 1
  resolvedRuntime: llamacpp-nvidia-a10
  usage:
    acceleratorSeconds: {saved: 75.108}
    accelerators: {idle: 1}
    asOf: '2026-12-31T01:15:47.949Z'
    history:
    - {accelerators: 1, from: '2026-12-31T01:15:47.949Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 75.108}
    replicas: {idle: 1}
    share: 1
    since: '2026-12-31T01:14:32.841Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: plain-vllm
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  annotations: {serving.noctaya.io/deployed: '{"request":"362676df63a2f4e7","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/c"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"kernels":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024}}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[]}', serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/c"],"sleepAfter":3600}'}
spec:
  cache: {kernels: true, prewarm: true, replaceStranded: true, size: 21Gi, strategy: NodeLocalPVC}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 1024
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/c'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes]
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T01:15:44Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T01:15:44Z', message: ScaledObject plain-vllm is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T01:14:31Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://plain-vllm.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 2ms, start: 0s, total: 2ms}
    outcome: Succeeded
    pod: plain-vllm-b58599b-t7lvt
    ready: '2026-12-31T01:15:47Z'
    replicasWritten: '2026-12-31T01:15:46.998Z'
    requested: '2026-12-31T01:15:46.998Z'
    scheduled: '2026-12-31T01:15:47Z'
    started: '2026-12-31T01:15:47Z'
  model: {revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, uri: 'hf://org/c'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T01:14:37Z', node: node-a, revision: b53796e46e298e3cc953ca80faf968fd4fe4a84b, startedAt: '2026-12-31T01:14:33Z', state: Complete}
  replicas: 1
  resolvedRuntime: vllm-nvidia-a10
  usage:
    acceleratorSeconds: {saved: 74.508, starting: 0.178}
    accelerators: {idle: 1}
    asOf: '2026-12-31T01:15:47.465Z'
    history:
    - {accelerators: 1, from: '2026-12-31T01:15:47.287Z', node: node-a, state: Starting, until: '2026-12-31T01:15:47.465Z'}
    - {accelerators: 1, from: '2026-12-31T01:15:47.465Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 74.508, starting: 0.178}
    replicas: {idle: 1}
    share: 1
    since: '2026-12-31T01:14:32.779Z'
    starts: 1
---
apiVersion: v1
kind: Secret
metadata: {name: models-keys}
data: {keys: c2stOWNiNDg5ZTYxMjFhOGUyYjFiMGE5YTZhYjYyZDRhYzhmMmMxOWMzZjMwZjAzYjJhIG5hbWU9bGFwdG9wCnNrLTVlZGMyOWFiNmU4YjhkODFiNzgwMzhmNzdlNmNjMDhkZWIyYWY1M2RhMzZlMTgyMCBuYW1lPWJhdGNoCg==, keys.deployed: MTQ3OTAzMjAwZWI2MGYxN2Q3Mjk2YzI1NDE3OGJlNTA0MTEyZWM4NWNlMmIwNWJhMjdkNjlhY2NkMDZhMGY4MwpkNjQ4YmVhZTg2MDhmMTMxN2U4OTU0ODE3MzA2ZDE5OThlMTQwNjMxOTI0OGJlMWYwN2FlOTU4YmQyYWViMGI0Cg==}
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: models-llmgateway-demand-auth
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {token: T1dTcW1raEc0Q0w2QkdIZlB1Z0FSTXdnczI5Y2tJZ0RwS2wxY3ZuMzBUNA==}
type: Opaque
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-10
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {chat.json: '{"name":"chat","namespace":"NAMESPACE","created":"2026-12-31T01:14:31Z","models":["chat"],"aliases":["org/a"],"hosts":["chat","chat.NAMESPACE","chat.NAMESPACE.svc","chat.NAMESPACE.svc.cluster.local","10.96.163.22"],"backendUrl":"http://chat-backend.NAMESPACE.svc:80","maxQueue":"3072","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","concurrency":"8","tasks":"generate","engineRoom":"8","backendEndpoints":"dns://chat-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/chat.failure","prewarmingFile":"/var/run/noctaya/services/chat.prewarming","leavingReplicasFile":"/var/run/noctaya/services/chat.leaving","runningReplicasFile":"/var/run/noctaya/services/chat.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/a\"],\"sleepAfter\":3600}","fallback":"code","overflowAfter":"5s"}', chat.keys: models-keys/keys, chat.running: 239.255.0.15 239.255.0.17, services-10.revision: d9f820e667abf8ea}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-2
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {plain-llama.json: '{"name":"plain-llama","namespace":"NAMESPACE","created":"2026-12-31T01:14:32Z","models":["plain-llama"],"aliases":["org/d-GGUF"],"hosts":["plain-llama","plain-llama.NAMESPACE","plain-llama.NAMESPACE.svc","plain-llama.NAMESPACE.svc.cluster.local","10.96.15.95"],"backendUrl":"http://plain-llama-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"20m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","concurrency":"1","tasks":"generate","backendEndpoints":"dns://plain-llama-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/plain-llama.failure","prewarmingFile":"/var/run/noctaya/services/plain-llama.prewarming","leavingReplicasFile":"/var/run/noctaya/services/plain-llama.leaving","runningReplicasFile":"/var/run/noctaya/services/plain-llama.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"llamacpp\",\"format\":\"gguf\",\"architecture\":\"qwen3\",\"quantization\":\"Q4_K_M\",\"digest\":\"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d\",\"size\":5368709120,\"memory\":12121538560,\"deviceMemory\":12121538560,\"context\":40960,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/d-GGUF\"],\"sleepAfter\":3600}"}', plain-llama.keys: models-keys/keys, plain-llama.running: 239.255.0.19, services-2.revision: 818da68dc2c3717f}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-8
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {code.json: '{"name":"code","namespace":"NAMESPACE","created":"2026-12-31T01:14:31Z","models":["code"],"aliases":["org/b-GGUF"],"hosts":["code","code.NAMESPACE","code.NAMESPACE.svc","code.NAMESPACE.svc.cluster.local","10.96.32.5"],"backendUrl":"http://code-backend.NAMESPACE.svc:80","maxQueue":"2048","activationTimeout":"20m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","concurrency":"2","tasks":"generate","backendEndpoints":"dns://code-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/code.failure","prewarmingFile":"/var/run/noctaya/services/code.prewarming","leavingReplicasFile":"/var/run/noctaya/services/code.leaving","runningReplicasFile":"/var/run/noctaya/services/code.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"llamacpp\",\"format\":\"gguf\",\"architecture\":\"qwen3\",\"quantization\":\"Q4_K_M\",\"digest\":\"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d\",\"size\":5368709120,\"memory\":18161336320,\"deviceMemory\":18161336320,\"context\":40960,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/b-GGUF\"],\"sleepAfter\":31536000}"}', code.keys: models-keys/keys, code.running: 239.255.0.16, plain-vllm.json: '{"name":"plain-vllm","namespace":"NAMESPACE","created":"2026-12-31T01:14:31Z","models":["plain-vllm"],"aliases":["org/c"],"hosts":["plain-vllm","plain-vllm.NAMESPACE","plain-vllm.NAMESPACE.svc","plain-vllm.NAMESPACE.svc.cluster.local","10.96.156.220"],"backendUrl":"http://plain-vllm-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","backendEndpoints":"dns://plain-vllm-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/plain-vllm.failure","prewarmingFile":"/var/run/noctaya/services/plain-vllm.prewarming","leavingReplicasFile":"/var/run/noctaya/services/plain-vllm.leaving","runningReplicasFile":"/var/run/noctaya/services/plain-vllm.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/c\"],\"sleepAfter\":3600}"}', plain-vllm.keys: models-keys/keys, plain-vllm.running: 239.255.0.18, services-8.revision: a0a01cc7ece6482c}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: plain-llama-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  annotations: {serving.noctaya.io/create-once-hash: f950200a5b4cb984a8b4a0a801201391323df0f0eaef2b21d2a10f7fe54988be}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 6Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: plain-vllm-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: data-d8e0e6f80e98a51da46e5610a407bb1af65bcf26aed883b7b346c9d5d12dc411, serving.noctaya.io/model-source: 'hf://org/a', serving.noctaya.io/pod-hash: 57f9749118c60fa47435b4aff682c0b5}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  parallelism: 1
  completions: 1
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  manualSelector: false
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-prewarm, serving.noctaya.io/llmservice: chat, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: tmp
        emptyDir: {}
      containers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [resolve, --source, 'hf://org/a', --room, 21Gi]
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi}
          requests: {cpu: 100m, memory: 128Mi}
        volumeMounts:
        - {name: tmp, mountPath: /tmp}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          timeoutSeconds: 5
          periodSeconds: 20
          successThreshold: 1
          failureThreshold: 6
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  completionMode: NonIndexed
  suspend: false
  podReplacementPolicy: TerminatingOrFailed
---
apiVersion: batch/v1
kind: Job
metadata:
  name: code-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  annotations: {serving.noctaya.io/create-once-hash: data-3a450f82c839a114b159d954ba8f9ed77791b70cbbcc77f1881708f2fdd4122a, serving.noctaya.io/model-source: 'hf://org/b-GGUF', serving.noctaya.io/pod-hash: 9551d41f8da66598976fd3295b18b396}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  parallelism: 1
  completions: 1
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  manualSelector: false
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-prewarm, serving.noctaya.io/llmservice: code, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: tmp
        emptyDir: {}
      containers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [resolve, --source, 'hf://org/b-GGUF', --room, 6Gi, --keep=*model-Q4_K_M.gguf*]
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi}
          requests: {cpu: 100m, memory: 128Mi}
        volumeMounts:
        - {name: tmp, mountPath: /tmp}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          timeoutSeconds: 5
          periodSeconds: 20
          successThreshold: 1
          failureThreshold: 6
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  completionMode: NonIndexed
  suspend: false
  podReplacementPolicy: TerminatingOrFailed
---
apiVersion: batch/v1
kind: Job
metadata:
  name: plain-llama-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  annotations: {serving.noctaya.io/create-once-hash: data-7007b5755f6b0d1c4b44b371743960255dc8009787ac1a6c44453d0556e0a4f9, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/d-GGUF', serving.noctaya.io/pod-hash: 181d132515893e354243782e0ed785da}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  parallelism: 1
  completions: 1
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  manualSelector: false
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama-prewarm, serving.noctaya.io/llmservice: plain-llama, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-llama-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [--version]
        resources:
          limits: {memory: 13Gi}
          requests: {cpu: '4', memory: 13Gi}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/d-GGUF', --target, /cache/models/hf-ba89c4aa81f396b9, --marker, /cache/models/hf-ba89c4aa81f396b9/.noctaya-ready, --keep=*model-Q4_K_M.gguf*]
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi, nvidia.com/gpu: '1'}
          requests: {cpu: 100m, memory: 128Mi}
        volumeMounts:
        - {name: model-cache, mountPath: /cache}
        - {name: tmp, mountPath: /tmp}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          timeoutSeconds: 5
          periodSeconds: 20
          successThreshold: 1
          failureThreshold: 6
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: plain-llama}
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
            topologyKey: kubernetes.io/hostname
      schedulerName: default-scheduler
      tolerations:
      - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
      enableServiceLinks: false
  completionMode: NonIndexed
  suspend: false
  podReplacementPolicy: TerminatingOrFailed
---
apiVersion: batch/v1
kind: Job
metadata:
  name: plain-vllm-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  annotations: {serving.noctaya.io/create-once-hash: data-4fd8132756d1ce76faf52fa0a475a750abe67ea88689ba8ef32f8f15d982e073, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/c', serving.noctaya.io/pod-hash: cdba137c0c34cd5cb855ff2bc46c42b1}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  parallelism: 1
  completions: 1
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  manualSelector: false
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm-prewarm, serving.noctaya.io/llmservice: plain-vllm, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-vllm-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [--version]
        resources:
          limits: {memory: 23Gi}
          requests: {cpu: '4', memory: 23Gi}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/c', --target, /cache/models/hf-ace2cfb7e5a42c22, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready]
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi, nvidia.com/gpu: '1'}
          requests: {cpu: 100m, memory: 128Mi}
        volumeMounts:
        - {name: model-cache, mountPath: /cache}
        - {name: tmp, mountPath: /tmp}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          timeoutSeconds: 5
          periodSeconds: 20
          successThreshold: 1
          failureThreshold: 6
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: plain-vllm}
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
            topologyKey: kubernetes.io/hostname
      schedulerName: default-scheduler
      tolerations:
      - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
      enableServiceLinks: false
  completionMode: NonIndexed
  suspend: false
  podReplacementPolicy: TerminatingOrFailed
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: vllm-nvidia-a10}
  annotations: {serving.noctaya.io/pod-hash: f5f558c980747f609bccdb6795212494}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/per-replica: 'true', serving.noctaya.io/runtime: vllm-nvidia-a10}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        emptyDir: {}
      - name: prewarm-tmp
        emptyDir: {}
      initContainers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --revision=b53796e46e298e3cc953ca80faf968fd4fe4a84b, --sidecar]
        env:
        - {name: NOCTAYA_PREWARM_LISTEN_ADDR, value: ':8094'}
        resources:
          limits: {cpu: '2', memory: 1Gi}
          requests: {cpu: 100m, memory: 128Mi}
        restartPolicy: Always
        volumeMounts:
        - {name: model-cache, mountPath: /cache}
        - {name: prewarm-tmp, mountPath: /tmp}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: install-exit
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [python3, -m, noctaya_prewarm.pause, /noctaya/exit, --exit]
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: prewarm-tmp, mountPath: /noctaya}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: pull-engine-image
        image: vllm/vllm-openai:v0.35.0
        command: [/noctaya/exit]
        workingDir: /
        env:
        - {name: NVIDIA_VISIBLE_DEVICES, value: void}
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: prewarm-tmp, readOnly: true, mountPath: /noctaya}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --source, 'hf://org/a']
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: model-cache, readOnly: true, mountPath: /cache}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: serving
        image: vllm/vllm-openai:v0.35.0
        args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout, '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --max-num-seqs, '8']
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        env:
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        - {name: VLLM_ENGINE_READY_TIMEOUT_S, value: '1800'}
        - {name: VLLM_CACHE_ROOT, value: /cache/compiled/vllm-nvidia-a10-287a96f01def}
        - {name: CUDA_CACHE_PATH, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/nv}
        - {name: TRITON_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/triton}
        - {name: TORCHINDUCTOR_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/inductor}
        - {name: TILELANG_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/tilelang}
        - {name: TVM_FFI_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/tvm-ffi}
        - {name: MINFER_FMHA_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/fmha}
        - {name: FLASHINFER_WORKSPACE_BASE, value: /cache/compiled/vllm-nvidia-a10-287a96f01def}
        - {name: CUTE_DSL_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/cute_dsl}
        - {name: FLASH_ATTENTION_CUTE_DSL_CACHE_ENABLED, value: '1'}
        - {name: FLASH_ATTENTION_CUTE_DSL_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/flash-attention}
        resources:
          limits: {memory: 23Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', ephemeral-storage: 21Gi, memory: 23Gi}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: model-cache, mountPath: /cache}
        livenessProbe:
          httpGet: {path: /health_generate, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 6
          terminationGracePeriodSeconds: 2
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 1
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 1800
        lifecycle:
          preStop:
            sleep: {seconds: 2}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext: {allowPrivilegeEscalation: false}
      restartPolicy: Always
      terminationGracePeriodSeconds: 304
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 45600
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: llamacpp-nvidia-a10}
  annotations: {serving.noctaya.io/pod-hash: 29498e23caa55679eeaeaa11962c1935}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/per-replica: 'true', serving.noctaya.io/runtime: llamacpp-nvidia-a10}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        emptyDir: {}
      - name: prewarm-tmp
        emptyDir: {}
      initContainers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/b-GGUF', --target, /cache/models/hf-4124988585693d89, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --keep=*model-Q4_K_M.gguf*, --revision=b53796e46e298e3cc953ca80faf968fd4fe4a84b, --sidecar]
        env:
        - {name: NOCTAYA_PREWARM_LISTEN_ADDR, value: ':8094'}
        resources:
          limits: {cpu: '2', memory: 1Gi}
          requests: {cpu: 100m, memory: 128Mi}
        restartPolicy: Always
        volumeMounts:
        - {name: model-cache, mountPath: /cache}
        - {name: prewarm-tmp, mountPath: /tmp}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: install-exit
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [python3, -m, noctaya_prewarm.pause, /noctaya/exit, --exit]
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: prewarm-tmp, mountPath: /noctaya}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: pull-engine-image
        image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
        command: [/noctaya/exit]
        workingDir: /
        env:
        - {name: NVIDIA_VISIBLE_DEVICES, value: void}
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: prewarm-tmp, readOnly: true, mountPath: /noctaya}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --source, 'hf://org/b-GGUF']
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: model-cache, readOnly: true, mountPath: /cache}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: serving
        image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
        args: [--alias, code, --host, 0.0.0.0, --port, '8000', --metrics, --model, /cache/models/hf-4124988585693d89/model-Q4_K_M.gguf, --ctx-size, '81920', --cache-ram, '512', --parallel, '2']
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        env:
        - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
        - {name: LD_LIBRARY_PATH, value: '/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64'}
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        resources:
          limits: {memory: 13Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', ephemeral-storage: 6Gi, memory: 13Gi}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: model-cache, mountPath: /cache}
        livenessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 6
          terminationGracePeriodSeconds: 2
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 1
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 1800
        lifecycle:
          preStop:
            exec:
              command: [/bin/sh, -c, "connected() {\n  [ -r /proc/net/tcp ] || return 0\n  case $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null) in\n    \"\" | *:1F40\\ ????????:????\\ 0[1348]\\ * | *:1F40\\ ????????????????????????????????:????\\ 0[1348]\\ *) return 0 ;;\n  esac\n  return 1\n}\nsleep 2\nleft=298\nwhile [ $left -gt 0 ] && { connected || connected; }; do\n  sleep 1\n  left=$((left - 1))\ndone\n"]
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext: {allowPrivilegeEscalation: false}
      restartPolicy: Always
      terminationGracePeriodSeconds: 302
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 45600
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: models-llmgateway
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  annotations: {serving.noctaya.io/pod-hash: 0fbee3b3297192b8520736ac443a7190}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
      annotations: {serving.noctaya.io/key-files: fa1d5beaba9433cd}
    spec:
      volumes:
      - name: services
        projected:
          sources:
          - configMap: {name: models-services-0, optional: true}
          - configMap: {name: models-services-1, optional: true}
          - configMap: {name: models-services-2, optional: true}
          - configMap: {name: models-services-3, optional: true}
          - configMap: {name: models-services-4, optional: true}
          - configMap: {name: models-services-5, optional: true}
          - configMap: {name: models-services-6, optional: true}
          - configMap: {name: models-services-7, optional: true}
          - configMap: {name: models-services-8, optional: true}
          - configMap: {name: models-services-9, optional: true}
          - configMap: {name: models-services-10, optional: true}
          - configMap: {name: models-services-11, optional: true}
          - configMap: {name: models-services-12, optional: true}
          - configMap: {name: models-services-13, optional: true}
          - configMap: {name: models-services-14, optional: true}
          - configMap: {name: models-services-15, optional: true}
          defaultMode: 420
      - name: demand-auth
        secret: {secretName: models-llmgateway-demand-auth, defaultMode: 288}
      - name: keys
        projected:
          sources:
          - secret:
              name: models-keys
              items:
              - {key: keys, path: models-keys/keys}
              optional: true
          defaultMode: 288
      - name: remote-keys
        secret: {secretName: models-remote-keys, defaultMode: 288, optional: true}
      containers:
      - name: gateway
        image: noctaya.invalid/noctaya/noctaya-gateway:0.8.0
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        env:
        - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
        - {name: NOCTAYA_DEMAND_AGGREGATOR_URL, value: 'http://models-llmgateway-scaler.NAMESPACE.svc:9091/v1/demand'}
        - {name: NOCTAYA_DRAIN_TIMEOUT, value: 5m0s}
        - {name: NOCTAYA_ACCESS_LOG, value: cold}
        - {name: NOCTAYA_SERVICES_DIR, value: /var/run/noctaya/services}
        - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
        - name: NOCTAYA_GATEWAY_ID
          valueFrom:
            fieldRef: {apiVersion: v1, fieldPath: metadata.uid}
        resources:
          limits: {cpu: '1', memory: 1Gi}
          requests: {cpu: 10m, memory: 80Mi}
        volumeMounts:
        - {name: services, readOnly: true, mountPath: /var/run/noctaya/services}
        - {name: demand-auth, readOnly: true, mountPath: /var/run/noctaya/demand-auth}
        - {name: keys, readOnly: true, mountPath: /var/run/noctaya/keys}
        - {name: remote-keys, readOnly: true, mountPath: /var/run/noctaya/keys/models-remote-keys}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          timeoutSeconds: 5
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: 8080, scheme: HTTP}
          timeoutSeconds: 2
          periodSeconds: 2
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          timeoutSeconds: 5
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 300
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: FallbackToLogsOnError
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: Always
      terminationGracePeriodSeconds: 310
      dnsPolicy: ClusterFirst
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - {key: cloud.google.com/gke-accelerator, operator: DoesNotExist}
              - {key: eks.amazonaws.com/instance-gpu-name, operator: DoesNotExist}
              - {key: feature.node.kubernetes.io/amd-gpu, operator: DoesNotExist}
              - {key: intel.feature.node.kubernetes.io/gpu, operator: DoesNotExist}
              - {key: k8s.amazonaws.com/accelerator, operator: DoesNotExist}
              - {key: karpenter.azure.com/sku-gpu-name, operator: DoesNotExist}
              - {key: karpenter.k8s.aws/instance-gpu-name, operator: DoesNotExist}
              - {key: node.kubernetes.io/npu.chip.name, operator: DoesNotExist}
              - {key: nvidia.com/gpu.present, operator: DoesNotExist}
              - {key: nvidia.com/gpu.product, operator: DoesNotExist}
      schedulerName: default-scheduler
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 600
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: models-llmgateway-scaler
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  annotations: {serving.noctaya.io/pod-hash: 74755bdcea79d699860e76260bb25d76}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
    spec:
      volumes:
      - name: demand-auth
        secret: {secretName: models-llmgateway-demand-auth, defaultMode: 288}
      containers:
      - name: scaler
        image: noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.8.0
        ports:
        - {name: grpc, containerPort: 9090, protocol: TCP}
        - {name: http, containerPort: 9091, protocol: TCP}
        env:
        - {name: NOCTAYA_AGGREGATOR_LISTEN_ADDR, value: ':9091'}
        - {name: NOCTAYA_SCALER_LISTEN_ADDR, value: ':9090'}
        - {name: NOCTAYA_MAX_GATEWAY_MEMBERS, value: '16'}
        - {name: NOCTAYA_MAX_GATEWAY_DEMAND, value: '100000'}
        - {name: NOCTAYA_EXPECTED_GATEWAY_MEMBERS, value: '1'}
        - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
        resources:
          limits: {cpu: '1', memory: 256Mi}
          requests: {cpu: 10m, memory: 64Mi}
        volumeMounts:
        - {name: demand-auth, readOnly: true, mountPath: /var/run/noctaya/demand-auth}
        livenessProbe:
          httpGet: {path: /healthz, port: 9091, scheme: HTTP}
          timeoutSeconds: 5
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: 9091, scheme: HTTP}
          timeoutSeconds: 2
          periodSeconds: 2
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /healthz, port: 9091, scheme: HTTP}
          timeoutSeconds: 5
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 300
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: FallbackToLogsOnError
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      restartPolicy: Always
      terminationGracePeriodSeconds: 30
      dnsPolicy: ClusterFirst
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - {key: cloud.google.com/gke-accelerator, operator: DoesNotExist}
              - {key: eks.amazonaws.com/instance-gpu-name, operator: DoesNotExist}
              - {key: feature.node.kubernetes.io/amd-gpu, operator: DoesNotExist}
              - {key: intel.feature.node.kubernetes.io/gpu, operator: DoesNotExist}
              - {key: k8s.amazonaws.com/accelerator, operator: DoesNotExist}
              - {key: karpenter.azure.com/sku-gpu-name, operator: DoesNotExist}
              - {key: karpenter.k8s.aws/instance-gpu-name, operator: DoesNotExist}
              - {key: node.kubernetes.io/npu.chip.name, operator: DoesNotExist}
              - {key: nvidia.com/gpu.present, operator: DoesNotExist}
              - {key: nvidia.com/gpu.product, operator: DoesNotExist}
      schedulerName: default-scheduler
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 600
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: plain-llama
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama, serving.noctaya.io/runtime: llamacpp-nvidia-a10}
  annotations: {serving.noctaya.io/pod-hash: 1aad24a7e2a8d6bf5b17a7b3300fba5c}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama, serving.noctaya.io/runtime: llamacpp-nvidia-a10}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-llama-cache}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-ba89c4aa81f396b9/.noctaya-ready, --source, 'hf://org/d-GGUF', --timeout, 10m]
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: model-cache, readOnly: true, mountPath: /cache}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: serving
        image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
        args: [--alias, plain-llama, --host, 0.0.0.0, --port, '8000', --metrics, --model, /cache/models/hf-ba89c4aa81f396b9/model-Q4_K_M.gguf, --ctx-size, '40960', --parallel, '4', --kv-unified, --slot-prompt-similarity, '0.000001', --cache-ram, '512']
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        env:
        - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
        - {name: LD_LIBRARY_PATH, value: '/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64'}
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        resources:
          limits: {memory: 13Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 13Gi}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: model-cache, mountPath: /cache}
        livenessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 6
          terminationGracePeriodSeconds: 2
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 1
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 1800
        lifecycle:
          preStop:
            exec:
              command: [/bin/sh, -c, "connected() {\n  [ -r /proc/net/tcp ] || return 0\n  case $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null) in\n    \"\" | *:1F40\\ ????????:????\\ 0[1348]\\ * | *:1F40\\ ????????????????????????????????:????\\ 0[1348]\\ *) return 0 ;;\n  esac\n  return 1\n}\nsleep 2\nleft=298\nwhile [ $left -gt 0 ] && { connected || connected; }; do\n  sleep 1\n  left=$((left - 1))\ndone\n"]
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext: {allowPrivilegeEscalation: false}
      restartPolicy: Always
      terminationGracePeriodSeconds: 302
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 2400
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: plain-vllm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm, serving.noctaya.io/runtime: vllm-nvidia-a10}
  annotations: {serving.noctaya.io/pod-hash: fd3ac45431b65e34db559acb06954ced}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm, serving.noctaya.io/runtime: vllm-nvidia-a10}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-vllm-cache}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.8.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready, --source, 'hf://org/c', --timeout, 10m]
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: model-cache, readOnly: true, mountPath: /cache}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          capabilities:
            drop: [ALL]
          runAsUser: 65532
          runAsGroup: 65532
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      containers:
      - name: serving
        image: vllm/vllm-openai:v0.35.0
        args: [/cache/models/hf-ace2cfb7e5a42c22, --served-model-name, plain-vllm, --port, '8000', --shutdown-timeout, '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes]
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        env:
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        - {name: VLLM_ENGINE_READY_TIMEOUT_S, value: '1800'}
        - {name: VLLM_CACHE_ROOT, value: /cache/compiled/vllm-nvidia-a10-287a96f01def}
        - {name: CUDA_CACHE_PATH, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/nv}
        - {name: TRITON_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/triton}
        - {name: TORCHINDUCTOR_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/inductor}
        - {name: TILELANG_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/tilelang}
        - {name: TVM_FFI_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/tvm-ffi}
        - {name: MINFER_FMHA_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/fmha}
        - {name: FLASHINFER_WORKSPACE_BASE, value: /cache/compiled/vllm-nvidia-a10-287a96f01def}
        - {name: CUTE_DSL_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/cute_dsl}
        - {name: FLASH_ATTENTION_CUTE_DSL_CACHE_ENABLED, value: '1'}
        - {name: FLASH_ATTENTION_CUTE_DSL_CACHE_DIR, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/flash-attention}
        - {name: PYTHONPYCACHEPREFIX, value: /cache/compiled/vllm-nvidia-a10-287a96f01def/python}
        resources:
          limits: {memory: 23Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 23Gi}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: model-cache, mountPath: /cache}
        livenessProbe:
          httpGet: {path: /health_generate, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 6
          terminationGracePeriodSeconds: 2
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 1
          periodSeconds: 1
          successThreshold: 1
          failureThreshold: 1800
        lifecycle:
          preStop:
            sleep: {seconds: 2}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext: {allowPrivilegeEscalation: false}
      restartPolicy: Always
      terminationGracePeriodSeconds: 304
      dnsPolicy: ClusterFirst
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      automountServiceAccountToken: false
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      schedulerName: default-scheduler
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 2400
---
apiVersion: v1
kind: Service
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-gateway, serving.noctaya.io/gateway: chat, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.163.22
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: chat-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  clusterIP: 10.96.181.132
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: chat-pods
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: backend, protocol: TCP, port: 8000, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  clusterIP: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-gateway, serving.noctaya.io/gateway: code, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: code}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.32.5
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: code-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  clusterIP: 10.96.221.5
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: code-pods
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: backend, protocol: TCP, port: 8000, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  clusterIP: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: models
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.101.152
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: models-llmgateway-scaler
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  ports:
  - {name: grpc, protocol: TCP, port: 9090, targetPort: 9090}
  - {name: http, protocol: TCP, port: 9091, targetPort: 9091}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  clusterIP: 10.96.63.228
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-llama
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama-gateway, serving.noctaya.io/gateway: plain-llama, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: plain-llama}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.15.95
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-llama-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  clusterIP: 10.96.47.3
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-llama-pods
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-llama, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: backend, protocol: TCP, port: 8000, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  clusterIP: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-vllm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm-gateway, serving.noctaya.io/gateway: plain-vllm, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: plain-vllm}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.156.220
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-vllm-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  clusterIP: 10.96.255.125
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain-vllm-pods
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain-vllm, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: backend, protocol: TCP, port: 8000, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  clusterIP: None
  type: ClusterIP
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 3
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: chat}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scaleOn: load, scaleUpSeconds: '15', scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 2
  minReplicaCount: 1
  pollingInterval: 30
  scaleTargetRef: {name: code}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scaleOn: load, scaleUpSeconds: '15', scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: plain-llama
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-llama, serving.noctaya.io/llmservice: plain-llama}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain-llama}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: plain-llama}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: plain-vllm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-vllm, serving.noctaya.io/llmservice: plain-vllm}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain-vllm}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: plain-vllm}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
