# The objects of deployed.yaml, and what the operator of commit 37efa8a7 made of them on a real API server.
# All three models serve. `chat` and `plain` run vLLM's official image, and `chat` reads its weights ahead.
# Left out: the ids that the server assigns, and every status but the services'.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: llamacpp-nvidia-a10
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
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: vllm-nvidia-a10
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
kind: InferenceRuntime
metadata:
  labels: {app.kubernetes.io/created-by: noctaya-deploy, serving.noctaya.io/deployed-selector: fdc712fa78660c8f}
  name: vllm-nvidia-gpu-766f1b
spec:
  accelerator:
    nodeSelectorIn:
      nvidia.com/gpu.product: [NVIDIA-A10, NVIDIA-L4]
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
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"org/a": "chat", "org/b-GGUF": "code", "org/c": "plain"}}'}
  finalizers: [serving.noctaya.io/llmgateway]
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: models
spec:
  accessLog: cold
  aliases: {org/a: chat, org/b-GGUF: code, org/c: plain}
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
  annotations: {serving.noctaya.io/deployed: '{"request":"05b23b4429c41378","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-gpu-766f1b","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"maxCopies":2,"kernels":true,"readAhead":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models","node_selector":"nvidia.com/gpu.product
      in (NVIDIA-A10,NVIDIA-L4)","cache_copies":2},"engine_words":0,"file_gateway":"models","stated":["cache_copies","node_selector"],"engine_request":"ca1adc918bb9f91c","pool_scales":false}',
    serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":3600,"ignoresClientPriorities":true}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: chat
spec:
  cache: {kernels: true, maxCopies: 2, prewarm: true, readAhead: true, replaceStranded: true, size: 21Gi, strategy: NodeLocalPVC}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 1024
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
      priority]
    name: vllm-nvidia-gpu-766f1b
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0,
    minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  cache:
    copies:
    - {claim: chat-cache, mounted: true, state: Complete}
  conditions:
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 1 replica is ready, observedGeneration: 1, reason: Available,
    status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy,
    status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 'ScaledObject chat is applied; keepWarm does not yield
      to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1,
    reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: 'clients need a key from Secret models-keys, as LLMGateway
      models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://chat.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: chat-59db6d7cd5-snznf
    ready: '2027-01-03T11:16:32.155Z'
    replicasWritten: '2027-01-03T11:16:32.155Z'
    requested: '2027-01-03T11:16:32.155Z'
    scheduled: '2027-01-03T11:16:32.155Z'
    started: '2027-01-03T11:16:32.155Z'
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-03T11:15:29Z', node: node-a, startedAt: '2027-01-03T11:15:28Z', state: Complete}
  replicas: 1
  resolvedRuntime: vllm-nvidia-gpu-766f1b
  update:
    attempt: cb3e97b70c
    lastGood: {image: 'vllm/vllm-openai:v0.35.0', inputs: eJyVVdtu2zgQ/ZWCz5Yt2bJ8eXNTNAjgZA140Zc6WNDUSCJCkVqScuIG/vfOkLI3BQrs7ksizoVzZs4Z+p1J3fXesfU7a00Jij6c6a0A+uqtZGvWVOvJxNh6wtllxDx3L2isQYPlHshUghNWdl4ajZ73AwNdSw0Htj6wk1LtgY0OrDK25T7YHK/Ag3bGuuDiVjTSg/C9jUl708JXY+9477jaPoagjlveYprdyx8xajmefg6uv3uuvfzBCUDwfP6aFcFTyhpcLFqJApZzseCzqlqVQkxXRSoW5XyWLaZVMUs5z1YpZMe0qNJlNp9CtSryvIK0KtJ8WpXhPhdrZ8VsmeWLdDFN0dhCa+wZzdM8zZfFfJnPplQbTlLA4++dwmgPb4RsNlusyALtEcpS6nqL0/MNevJ0VVAo7/hRKukl4LjW3ym57RTEbjHAG6PQ80z4AnVPOKghNNA2+BRAt6lwglS1SAm6rLWx4O6UBO13Vhp7LeNtDxc2Qm5q98cJrJUlSuI7S5KWvyVBK4kCTRG9N/gvSUDzo4KEzglhSkRjcALBF89cqQR5dGDR2IBFmMHrRANlr7D5pDNKijNau4jmjNgZQgyNBZ1yIUCR9lA+SMWIia5H2eWYE5nAw3R2L0mZguPNQdOexFqT7wmxbw1i2X27wxyilDIyzKCq8MptG/sfsRewGpS7Hi3wctPgn38MneIC9ni7LuFmxhHdmU4S3imisD3Ksw20YCXaiESfZCl5Und9siiKKjuyWxjBrXgr1XkIRtcJdGksnmPex/GsExoByonjyllKli2vr4UmoZrpkBu5PqXj2XycDqwSm+/vn8aPxOV4x33z6XKJdIA9QTmQrAn1KETu0Y6EjqmRa2xnrMePZZqmxFQ4IgYde22879gHeLvgpuALzuUDk5RzZXmYU2x1jGKf4JjwFo149pggMP5Bhyq/hIw7a8peeGrs6dvDl4dNssmo2+GwzdkzlUUClW9iRY4bBy7oirDeQ0DfcfKzyRB5bSu2Q28g0mR6vwdsrCQRpmhUEln6t7v+ur2b/+HSEepAKnwU/2xwNo1RKLACA3FxpA6v3b1F9e0AtVDe8khxznPr++5/ttX9elH2u/rZMnKnZAXiLFSQK27N3pvui0WSh6fjElG0iIHNs2KZ53NIF1gzPsloDbpoWzl8E7vxSxleur0yr7QBFVcOQiQ+HLRhFAFvone0XXRwPcrI4Y/Jo3TuGiHii4YNk86fYydQbpR8gduluCbaP9C2EGkI+JVL77ZG17eQXqOojtdbeQjYaPdKmxZCLj8B5/loxg==,
      revision: 5168445e07, runtime: vllm-nvidia-gpu-766f1b, servedAt: '2027-01-03T11:16:33Z', source: 'hf://org/a'}
    message: this revision has served
    revision: 5168445e07
    since: '2027-01-03T11:16:33Z'
    state: Verified
  usage:
    acceleratorSeconds: {saved: 64.255, starting: 0.372}
    accelerators: {idle: 1}
    asOf: '2027-01-03T11:16:33.119Z'
    history:
    - {accelerators: 1, from: '2027-01-03T11:16:32.747Z', node: node-a, state: Starting, until: '2027-01-03T11:16:33.119Z'}
    - {accelerators: 1, from: '2027-01-03T11:16:33.119Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 64.255, starting: 0.372}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-03T11:15:28.492Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"9494dabe3ebf12ce","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{
      .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","5760"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"22a5eac239fcd082","pool_scales":false}',
    serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":3600}',
    serving.noctaya.io/memory-shortage: 'for lack of spare memory, long requests run one at a time; a shorter context
      needs less'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: code
spec:
  cache: {prewarm: true, replaceStranded: true, size: 6Gi, strategy: NodeLocalPVC}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 1024
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/b-GGUF'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 13Gi}
  runtime:
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '40960', --parallel, '4', --kv-unified,
      --slot-prompt-similarity, '0.000001', --cache-ram, '5760']
    name: llamacpp-nvidia-a10
  scaling: {activationTimeout: 20m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0,
    minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 1 replica is ready, observedGeneration: 1, reason: Available,
    status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy,
    status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 'ScaledObject code is applied; keepWarm does not yield
      to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1,
    reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: 'clients need a key from Secret models-keys, as LLMGateway
      models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://code.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: code-7dc68574f4-qxmq6
    ready: '2027-01-03T11:16:32.200Z'
    replicasWritten: '2027-01-03T11:16:32.200Z'
    requested: '2027-01-03T11:16:32.200Z'
    scheduled: '2027-01-03T11:16:32.200Z'
    started: '2027-01-03T11:16:32.200Z'
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-03T11:15:29Z', node: node-a, startedAt: '2027-01-03T11:15:28Z', state: Complete}
  replicas: 1
  resolvedRuntime: llamacpp-nvidia-a10
  update:
    attempt: 86c7d9c9bc
    lastGood: {image: 'ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d', inputs: eJytVW1vIjcQ/isnf2aBBXZ5+UablkQlVxrSk6pLhLz2sGvFu96zvSQ5xH/vjA25nJQvlQofsOd95nnGHJlq2s47tjiy2kjQdHCmswLo1FnFFqzaLwYDY8tBkaxWf//OTj3muXtCTQkNWO6BRBKcsKr1yjSoOT4waErVwANbPDCtec1F2z6w3gPbG1tzH+Rl2e2DjFtRKQ/CdzZ6fHuGZhxU3zreePWdU+Cg+muy+2N3G3RSleBiqBGXMtuLrODFKJfFTGYiy3nG51CkWTqZ5CDnfDznaTGfwrzgo1kB+XgvhrPhMJ2kMsRz6julz8b5bDqcp6MhymqojX1FaTrCbzaeZTmJJRyUgNuPlcI0Hl6osMlwHiRQFyClaso1jsVXZw2Z8pYXSiuvwKH0KznXrYbYLhp4YzRqHqm8AMxnXl9Mf4ByNtAA7XLvwaJ+nA+HJ9bD2ZbuzwNYqySC+pUlSUS6x47HT/1bOvc33FefTqdB0CRxwn1CB62SRPiXhEaDl9BPELbccq1DnEkQPB2SrlF7BTJcnTY+aS0249G5Vppb5V9RNewP6ZPG0FxUkFhe4y2bYujHHrMQGw2s5EKAJpIZi/e0x0TbIb8oZUQGL+l4pYiCIVhgsCdWlqT7jB2tjeB68+VX9AltLFiODj3WWnjmtmYLbzugvK3mArbo3EjsIogxrO2QgHWYO7peuJw0ByUVT3hK8zjbUPI9x2Zf31mi+gCNNBZl0SnkViYMZJFQU0gYjttiKYCqeUmZykrYvjKDsqx1QlCHgH2MuHBgEdFEdJInh7SPI02KdDTO5vhTTKdDecY94s214u6M9xY9kbh96gYRDyBUxvkIDH0jusaSCJcj3mvwVglH8EBzwLBH1sR5rNfL2+Vuebfa3V/f/ba82u6u7+831DPXHRmMshzB+WF/tVvf/HK3vPtnt1neX78zHHTODjRhNYhjGmhVLD6U5pP3chpDlLITFhhqX7wlrLwnCN5GvAlq6uyE4L7jF/lcuHcGO2bs40oOSuRdjzVIpy06iLP9zwZ95LvshCfefbm5ulkmS2QHpamAa1/FDBzfAXCB3VTbCkK1LSc9G5wtL23E8unJRXqZzm8BG5G0CkMUaoXM+j9i9ZC2SuPre1/hCCqjkf45GoKtVRPe3pXF3dgA0la++Y0wlvPc+q79jxW0PwdKP8qfziJEWu1BvAodtgt3dutNe2URy/OGnmIVNdbAQEzzbJIJSc9L/HtAaYC/rtX5TCDGkzZcuq02z7Swe64dBEt822j/yQJeROfoKaKL65Atzhl7q5y7WAitoPH0gtK6PcZOQC61eoK3oLjRjb+hxSassOBnrrxbm6Z8M+kaZE9xicqDwbJxz/QoBJPTv5wuf/w=,
      revision: ec76545cd1, runtime: llamacpp-nvidia-a10, servedAt: '2027-01-03T11:16:33Z', source: 'hf://org/b-GGUF'}
    message: this revision has served
    revision: ec76545cd1
    since: '2027-01-03T11:16:33Z'
    state: Verified
  usage:
    acceleratorSeconds: {saved: 64.304, starting: 0.227}
    accelerators: {idle: 1}
    asOf: '2027-01-03T11:16:33.031Z'
    history:
    - {accelerators: 1, from: '2027-01-03T11:16:32.804Z', node: node-a, state: Starting, until: '2027-01-03T11:16:33.031Z'}
    - {accelerators: 1, from: '2027-01-03T11:16:33.031Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 64.304, starting: 0.227}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-03T11:15:28.500Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"14ad3616db207712","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/c"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"kernels":true,"readAhead":false},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"689fcfc165ddcd12","pool_scales":false}',
    serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/c"],"sleepAfter":3600,"ignoresClientPriorities":true}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: plain
spec:
  cache: {kernels: true, prewarm: true, readAhead: false, replaceStranded: true, size: 21Gi, strategy: NodeLocalPVC}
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
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
      priority]
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0,
    minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 1 replica is ready, observedGeneration: 1, reason: Available,
    status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy,
    status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-03T11:16:31Z', message: 'ScaledObject plain is applied; keepWarm does not yield
      to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1,
    reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-03T11:15:28Z', message: 'clients need a key from Secret models-keys, as LLMGateway
      models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://plain.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: plain-5f9c6585bf-ttnp5
    ready: '2027-01-03T11:16:32.242Z'
    replicasWritten: '2027-01-03T11:16:32.242Z'
    requested: '2027-01-03T11:16:32.242Z'
    scheduled: '2027-01-03T11:16:32.242Z'
    started: '2027-01-03T11:16:32.242Z'
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-03T11:15:29Z', node: node-a, startedAt: '2027-01-03T11:15:28Z', state: Complete}
  replicas: 1
  resolvedRuntime: vllm-nvidia-a10
  update:
    attempt: f139607d96
    lastGood: {image: 'vllm/vllm-openai:v0.35.0', inputs: eJyVVdtu2zgQ/ZWCz5YtybJ8eXNTNAiQdA140Ze6WNDUSCJCkVqScuIG/vedIWUjBQq0+2RxrmfmHNJvTOp+8I5t3lhnKlD04cxgBdDXYCXbsLbezGbGNjPBLhPmuXtGYwMaLPdApgqcsLL30mj0vB0Y6EZqOLDNgZ2U6g5scmC1sR33weZ4DR60M9YFF7eilR6EH2xM2psOPht7xwfH1eNTCOq55R2m2b38EaNW0/xjcP07cO3lD04Agufj56wMnko24GLTWpSwWogln9f1uhIiX5epWFaLebbM63Kecp6tU8iOaVmnq2yRQ70ui6KGtC7TIq+rUM/F3lk5X2XFMl3mKRo76Iw9ozkv0mJVLlbFPKfecJICnn7tFEZ7eCVk8/lyTRbojlBVUjePuD3foqdI1yWF8p4fpZJeAq5r842Su15BnBYDvDEKPd8JX6DuCy5qDA20jT4F0G9r3CB1LVOCLhttLLg7JUH7nZXGXtt4O8CFTZCbxv11AmtlhZL4xpKk469J0EqiQFPE4A3+JAloflSQ0DkhTIloDW4g+OKZK5Ugjw4sGluwCDN4nWihGhQOn/RGSXFGax/RnBE7Q4hhsKBTLgQo0h7KB6mYMNEPKLsCcyITeMjn95KUKThWDpr2JNaGfF8Q+6NBLLuvd5hDlFJGhhnUFV647eL8E/YMVoNy16OFXnEBeyymK6jGLaF9QP11Ye9YiiSf6JOsJE94lrKbn4DUvJPqPEah6wS6MhbPMeH94JuEhkOhcLxMlpJlx5trh1loY3rcutyc0ul8MU1Hvoint7cP0ydiabrjvv1wucRFgz1BNdKnCe4kRO7RjlRNaYJrbG+sx49VmqbEQTgiBh2HbL3v2Tt4u+Cm4Asu5B1HlHPlb1xQHHWKMp41yN2EacSzxwQxxv8cMO2tqQbhibuvD58etskWt0ptWuDKt7EDx7sDLiiEsN1DQNtz8rPZGHkdI8Kn1wxpMYPfAw5SkZxSNCqJrPyu1j+3F/APik6Qd6nwefu7xV20RqF2SgzEKyB1eLfuLQprB8h9dcvLsZbz3Pqh/59j9T8Xyn7VP1tFrpSsQZyFCvJE/e+96T9ZJHWU9yWi6BADw1djfYS6qElq8XFFa9BB18nxm9iMX8rwyu2VeSHF11w5CJH4BNDloQh4FYOje00HN6BsHP4tPEnnrhEivk04MOn6e5wEqq2Sz3AritdC+we6HUQaAn7h0rtHo5tbyKBRRsdrVR4Cttq90M0KIZf/AA/pWFs=,
      revision: 6009bef4f0, runtime: vllm-nvidia-a10, servedAt: '2027-01-03T11:16:32Z', source: 'hf://org/c'}
    message: this revision has served
    revision: 6009bef4f0
    since: '2027-01-03T11:16:32Z'
    state: Verified
  usage:
    acceleratorSeconds: {saved: 64.296, starting: 0.176}
    accelerators: {idle: 1}
    asOf: '2027-01-03T11:16:32.951Z'
    history:
    - {accelerators: 1, from: '2027-01-03T11:16:32.775Z', node: node-a, state: Starting, until: '2027-01-03T11:16:32.951Z'}
    - {accelerators: 1, from: '2027-01-03T11:16:32.951Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 64.296, starting: 0.176}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-03T11:15:28.479Z'
    starts: 1
---
apiVersion: v1
data: {keys: c2stYmViNjJkY2NjMDJjZmFlNWI2NzlmMDNkMGJmZWYzNTQ4OGNiNTkyMzc4MjA2NWFjIG5hbWU9bGFwdG9wCnNrLTFkZTE4YzdlOWQxOThlZGE3NTA2Y2Y4N2UwY2RmZmM4ZjcyMDRmY2YyMzMyYmU0ZiBuYW1lPWJhdGNoIHJwbT02MAo=,
  keys.deployed: NzI5NTkyM2U0NGVlYmVmZTk4YzYxMjgwMjU5ZWZhZDQ1YWMzNmMzMGViZjczNDY2MzFjMTU0NDY2NTdmYzQzYgpkMmUxMzJjMzU2YzliOThhODc4Nzk1NzNhYjJhN2UxMGViZWZiMGMwMGM1YWNhM2MwMmQ3Yzk2NzQ3OWY2YWE1Cg==}
kind: Secret
metadata: {name: models-keys}
type: Opaque
---
apiVersion: v1
data: {token: cjJPSkZXWjVIcmRPUFZaUXBlNmV0b3pSOW1MVVlIWlRfVWlCd3hUUmYxTQ==}
kind: Secret
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models-llmgateway-demand-auth
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
type: Opaque
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-gateway, serving.noctaya.io/gateway: chat,
    serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: chat}
  name: chat
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  clusterIP: 10.96.147.36
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
    serving.noctaya.io/llmgateway: models}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  name: chat-backend
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  clusterIP: 10.96.86.211
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  name: chat-pods
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  clusterIP: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: backend, port: 8000, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-gateway, serving.noctaya.io/gateway: code,
    serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: code}
  name: code
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  clusterIP: 10.96.191.43
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
    serving.noctaya.io/llmgateway: models}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  name: code-backend
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  clusterIP: 10.96.28.24
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  name: code-pods
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  clusterIP: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: backend, port: 8000, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  clusterIP: 10.96.52.108
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
    serving.noctaya.io/llmgateway: models}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models-llmgateway-scaler
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  clusterIP: 10.96.49.72
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: grpc, port: 9090, protocol: TCP, targetPort: 9090}
  - {name: http, port: 9091, protocol: TCP, targetPort: 9091}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models,
    serving.noctaya.io/scaler: ''}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-gateway, serving.noctaya.io/gateway: plain,
    serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: plain}
  name: plain
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  clusterIP: 10.96.211.72
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
    serving.noctaya.io/llmgateway: models}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  name: plain-backend
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  clusterIP: 10.96.92.77
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: http, port: 80, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  name: plain-pods
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  clusterIP: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports:
  - {name: backend, port: 8000, protocol: TCP, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  sessionAffinity: None
  type: ClusterIP
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6}
  finalizers: [kubernetes.io/pvc-protection]
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  name: chat-cache
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations: {serving.noctaya.io/create-once-hash: f950200a5b4cb984a8b4a0a801201391323df0f0eaef2b21d2a10f7fe54988be}
  finalizers: [kubernetes.io/pvc-protection]
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  name: code-cache
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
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
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6}
  finalizers: [kubernetes.io/pvc-protection]
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  name: plain-cache
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: ef10ffa0787924f1cfe95a663b169998}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat,
    serving.noctaya.io/runtime: vllm-nvidia-gpu-766f1b}
  name: chat
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  progressDeadlineSeconds: 2400
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    type: RollingUpdate
  template:
    metadata:
      annotations: {serving.noctaya.io/revision: 5168445e07}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat,
        serving.noctaya.io/runtime: vllm-nvidia-gpu-766f1b}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: nvidia.com/gpu.product
                operator: In
                values: [NVIDIA-A10, NVIDIA-L4]
      automountServiceAccountToken: false
      containers:
      - args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout,
          '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
          priority]
        env:
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        - {name: VLLM_ENGINE_READY_TIMEOUT_S, value: '1800'}
        - {name: VLLM_CACHE_ROOT, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def}
        - {name: CUDA_CACHE_PATH, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def/nv}
        - {name: TRITON_CACHE_DIR, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def/triton}
        - {name: TORCHINDUCTOR_CACHE_DIR, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def/inductor}
        - {name: FLASHINFER_WORKSPACE_BASE, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def}
        - {name: PYTHONPYCACHEPREFIX, value: /cache/compiled/vllm-nvidia-gpu-766f1b-287a96f01def/python}
        image: vllm/vllm-openai:v0.35.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          postStart:
            exec:
              command: [/bin/sh, -c, python3 -I -S -B -c "$@" </dev/null >/dev/null 2>&1 &, noctaya-read-ahead,
                "\"\"\"Reads a model's weights into the page cache. Arguments: PATH RESERVE PATTERN...\n\nThis text\
                  \ also runs in an engine's image, so it uses only the standard library of Python 3.9.\n\"\"\"\n\
                  \nfrom __future__ import annotations\n\nimport json\nimport os\nimport re\nimport sys\nfrom collections.abc\
                  \ import Callable, Iterator, Sequence\nfrom contextlib import suppress\nfrom pathlib import Path\n\
                  \nSTEP = 128 << 10\n\"\"\"The kernel cuts each request to the disk's read-ahead size, and this\
                  \ is its default.\"\"\"\nBATCH = 16 * STEP\n_HEADROOM = 0.02\n\"\"\"The share of memory to leave\
                  \ unused, since the kernel evicts pages before it has run out.\"\"\"\n_LOCAL_DISKS = {\"ext2\"\
                  , \"ext3\", \"ext4\", \"xfs\", \"btrfs\", \"f2fs\", \"bcachefs\", \"erofs\", \"overlay\", \"ntfs3\"\
                  }\n_TRAINING_STATE = (\"training_args.bin\", \"optimizer.bin\", \"optimizer.pt\", \"scheduler.pt\"\
                  , \"scaler.pt\")\n_LIMIT_FILES = {\n    \"memory.max\": \"memory.current\",\n    \"memory.high\"\
                  : \"memory.current\",\n    \"memory.limit_in_bytes\": \"memory.usage_in_bytes\",\n}\n\n\ndef weight_files(path:\
                  \ Path, patterns: Sequence[str]) -> list[Path]:\n    \"\"\"List the files that an engine loads\
                  \ from a file or folder, in its order. Never raises.\n\n    In a folder the first pattern that\
                  \ matches counts, and an index stands for the files that it names.\n    \"\"\"\n    with suppress(OSError,\
                  \ ValueError, LookupError, TypeError, AttributeError, RecursionError):\n        if patterns and\
                  \ path.is_file():\n            return _with_splits(path)\n        for pattern in patterns:\n \
                  \           files = {each for each in path.glob(pattern) if _may_be_loaded(each)}\n          \
                  \  if files and pattern.endswith(\".index.json\"):\n                index = json.loads(files.pop().read_bytes())\n\
                  \                files = {path / name for name in set(index[\"weight_map\"].values())}\n     \
                  \       if files:\n                return sorted(files, key=_natural_order)\n    return []\n\n\
                  \ndef _may_be_loaded(file: Path) -> bool:\n    return file.is_file() and not file.name.startswith(\"\
                  .\") and not file.name.endswith(_TRAINING_STATE)\n\n\ndef _with_splits(file: Path) -> list[Path]:\n\
                  \    split = re.fullmatch(r\"(.*)-00001(-of-(\\d{5})\\.gguf)\", file.name)\n    if split is None:\n\
                  \        return [file]\n    return [file.with_name(f\"{split[1]}-{index + 1:05}{split[2]}\") for\
                  \ index in range(int(split[3]))]\n\n\ndef _natural_order(file: Path) -> str:\n    return re.sub(r\"\
                  \\d+\", lambda number: number[0].zfill(20), file.name)\n\n\ndef free_memory(root: Path = Path(\"\
                  /\"), *, may_evict: bool = True) -> int:\n    \"\"\"Count the bytes that the page cache can take,\
                  \ within all control groups' limits; 0 if unknown.\n\n    Mapped files are not free, because they\
                  \ may be the weights of a running engine.\n    The kernel may still evict them before other cached\
                  \ files, so without `may_evict` no cached file is free.\n    \"\"\"\n    try:\n        machine\
                  \ = _counts(root / \"proc/meminfo\")\n        if may_evict:\n            free = machine[\"MemAvailable:\"\
                  ] - machine[\"Mapped:\"]\n        else:\n            free = machine[\"MemFree:\"] - int(_HEADROOM\
                  \ * machine[\"MemTotal:\"])\n        return max(0, min([free * 1024, *_free_in_groups(root, may_evict=may_evict)]))\n\
                  \    except (OSError, ValueError, LookupError):\n        return 0\n\n\ndef _free_in_groups(root:\
                  \ Path, *, may_evict: bool) -> Iterator[int]:\n    for group in _memory_groups(root):\n      \
                  \  for limit_file, usage_file in _LIMIT_FILES.items():\n            try:\n                limit\
                  \ = int((group / limit_file).read_text())\n            except (OSError, ValueError):  # the other\
                  \ version of control groups, or `max`\n                continue\n            stat = _counts(group\
                  \ / \"memory.stat\")\n            if \"total_mapped_file\" in stat:\n                unmapped\
                  \ = stat[\"total_active_file\"] + stat[\"total_inactive_file\"] - stat[\"total_mapped_file\"]\n\
                  \            else:\n                unmapped = stat[\"active_file\"] + stat[\"inactive_file\"\
                  ] - stat[\"file_mapped\"]\n            unused = limit - int((group / usage_file).read_text())\n\
                  \            yield unused + max(0, unmapped) if may_evict else unused - int(_HEADROOM * limit)\n\
                  \n\ndef _memory_groups(root: Path) -> Iterator[Path]:\n    for line in (root / \"proc/self/cgroup\"\
                  ).read_text().splitlines():\n        _, controllers, path = line.split(\":\", 2)\n        if not\
                  \ controllers or \"memory\" in controllers.split(\",\"):\n            group = Path(path.lstrip(\"\
                  /\"))\n            # A container may see the node's path, while its own group is mounted at the\
                  \ top.\n            for each in (group, *group.parents):\n                yield root / \"sys/fs/cgroup\"\
                  \ / controllers / each\n\n\ndef _counts(file: Path) -> dict[str, int]:\n    rows = map(str.split,\
                  \ file.read_text().splitlines())\n    return {row[0]: int(row[1]) for row in rows}\n\n\ndef is_on_local_disk(file:\
                  \ Path, mounts: Path = Path(\"/proc/self/mounts\")) -> bool:\n    \"\"\"Tell whether a file is\
                  \ on a block device. Network and FUSE mounts may not keep what was read.\"\"\"\n    types = {}\n\
                  \    for line in os.fsdecode(mounts.read_bytes()).splitlines():\n        _, escaped, kind = line.split(\"\
                  \ \")[:3]\n        folder = re.sub(r\"\\\\([0-7]{3})\", lambda code: chr(int(code[1], 8)), escaped)\n\
                  \        types[Path(folder)] = kind\n    real = file.resolve()\n    return next((types[each] for\
                  \ each in (real, *real.parents) if each in types), \"\") in _LOCAL_DISKS\n\n\ndef read_ahead(files:\
                  \ Sequence[Path], budget: int, is_stopped: Callable[[], bool] = lambda: False) -> int:\n    \"\
                  \"\"Bring the first `budget` bytes of these files into the page cache, and count them. Never raises.\"\
                  \"\"\n    done = 0\n    for file in files:\n        with suppress(OSError, ValueError):\n    \
                  \        if done < budget and file.is_file() and is_on_local_disk(file):\n                done\
                  \ += _read_file(file, budget - done, is_stopped)\n    return done\n\n\ndef _read_file(file: Path,\
                  \ budget: int, is_stopped: Callable[[], bool]) -> int:\n    size = min(file.stat().st_size, budget)\n\
                  \    with file.open(\"rb\", buffering=0) as opened:\n        for start in range(0, size, BATCH):\n\
                  \            if is_stopped():\n                return start\n            for offset in range(start,\
                  \ min(start + BATCH, size), STEP):\n                _request_pages(opened.fileno(), offset, min(STEP,\
                  \ size - offset))\n            # Wait for the previous batch, or the engine's own reads would\
                  \ stand behind a long queue.\n            if start:\n                os.pread(opened.fileno(),\
                  \ 1, start - 1)\n    return size\n\n\ndef _request_pages(descriptor: int, offset: int, length:\
                  \ int) -> None:\n    \"\"\"Ask the kernel for them. Unlike reading, this copies nothing, and they\
                  \ stay out of the working set.\"\"\"\n    if sys.platform == \"linux\":\n        os.posix_fadvise(descriptor,\
                  \ offset, length, os.POSIX_FADV_WILLNEED)\n\n\nif __name__ == \"__main__\":\n    read_ahead(weight_files(Path(sys.argv[1]),\
                  \ sys.argv[3:]), free_memory() - int(sys.argv[2]))\n", /cache/models/hf-881d0d1c29b4a408, '4294967296',
                consolidated.safetensors.index.json, consolidated*.safetensors, model.safetensors.index.json, '*.safetensors',
                '*.bin', '*.pt']
          preStop:
            sleep: {seconds: 2}
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /health_generate, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          terminationGracePeriodSeconds: 2
          timeoutSeconds: 10
        name: serving
        ports:
        - {containerPort: 8000, name: http, protocol: TCP}
        readinessProbe:
          failureThreshold: 3
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 10
        resources:
          limits: {memory: 23Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 23Gi}
        securityContext: {allowPrivilegeEscalation: false}
        startupProbe:
          failureThreshold: 1800
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 1
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /dev/shm, name: dshm}
        - {mountPath: /cache, name: model-cache}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [wait, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --source, 'hf://org/a', --timeout,
          2s]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: wait-for-prewarm
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache, readOnly: true}
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 304
      volumes:
      - emptyDir: {medium: Memory}
        name: dshm
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: c0f06afe6b8f2b079f7dcaa67581ac47}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code,
    serving.noctaya.io/runtime: llamacpp-nvidia-a10}
  name: code
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  progressDeadlineSeconds: 2400
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    type: RollingUpdate
  template:
    metadata:
      annotations: {serving.noctaya.io/revision: ec76545cd1}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code,
        serving.noctaya.io/runtime: llamacpp-nvidia-a10}
    spec:
      automountServiceAccountToken: false
      containers:
      - args: [--alias, code, --host, 0.0.0.0, --port, '8000', --metrics, --model, /cache/models/hf-4124988585693d89/model-Q4_K_M.gguf,
          --ctx-size, '40960', --parallel, '4', --kv-unified, --slot-prompt-similarity, '0.000001', --cache-ram,
          '5760']
        env:
        - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
        - {name: LD_LIBRARY_PATH, value: '/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64'}
        - {name: HF_HUB_OFFLINE, value: '1'}
        - {name: TRANSFORMERS_OFFLINE, value: '1'}
        - {name: HF_MODULES_CACHE, value: /tmp/hf-modules}
        - {name: HF_HOME, value: /cache/hf}
        - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
        - {name: LLAMA_ARG_LOG_VERBOSITY, value: '4'}
        image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            exec:
              command: [/bin/sh, -c, "connected() {\n  [ -r /proc/net/tcp ] || return 0\n  case $(cat /proc/net/tcp\
                  \ /proc/net/tcp6 2>/dev/null) in\n    \"\" | *:1F40\\ ????????:????\\ 0[1348]\\ * | *:1F40\\ ????????????????????????????????:????\\\
                  \ 0[1348]\\ *) return 0 ;;\n  esac\n  return 1\n}\nsleep 2\nleft=298\nwhile [ $left -gt 0 ] &&\
                  \ { connected || connected; }; do\n  sleep 1\n  left=$((left - 1))\ndone\n"]
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          terminationGracePeriodSeconds: 2
          timeoutSeconds: 10
        name: serving
        ports:
        - {containerPort: 8000, name: http, protocol: TCP}
        readinessProbe:
          failureThreshold: 3
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 10
        resources:
          limits: {memory: 13Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 13Gi}
        securityContext: {allowPrivilegeEscalation: false}
        startupProbe:
          failureThreshold: 1800
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 1
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /dev/shm, name: dshm}
        - {mountPath: /cache, name: model-cache}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [wait, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --source, 'hf://org/b-GGUF', --timeout,
          2s]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: wait-for-prewarm
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache, readOnly: true}
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 302
      volumes:
      - emptyDir: {medium: Memory}
        name: dshm
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: 9b66d73dfd11ac42ea938072ebb6bfe4}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
    serving.noctaya.io/llmgateway: models}
  name: models-llmgateway
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: plain}
spec:
  progressDeadlineSeconds: 600
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
      serving.noctaya.io/llmgateway: models}
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
    type: RollingUpdate
  template:
    metadata:
      annotations: {serving.noctaya.io/key-files: fa1d5beaba9433cd}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '',
        serving.noctaya.io/llmgateway: models}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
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
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
        - {name: NOCTAYA_DEMAND_AGGREGATOR_URL, value: 'http://models-llmgateway-scaler.NAMESPACE.svc:9091/v1/demand'}
        - {name: NOCTAYA_DRAIN_TIMEOUT, value: 5m0s}
        - {name: NOCTAYA_ACCESS_LOG, value: cold}
        - {name: NOCTAYA_SERVICES_DIR, value: /var/run/noctaya/services}
        - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
        - name: NOCTAYA_GATEWAY_ID
          valueFrom:
            fieldRef: {apiVersion: v1, fieldPath: metadata.uid}
        image: noctaya.invalid/noctaya/noctaya-gateway:0.12.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 3
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 5
        name: gateway
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        readinessProbe:
          failureThreshold: 3
          httpGet: {path: /readyz, port: 8080, scheme: HTTP}
          periodSeconds: 2
          successThreshold: 1
          timeoutSeconds: 2
        resources:
          limits: {cpu: '1', memory: 1Gi}
          requests: {cpu: 10m, memory: 80Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 5
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {mountPath: /var/run/noctaya/services, name: services, readOnly: true}
        - {mountPath: /var/run/noctaya/demand-auth, name: demand-auth, readOnly: true}
        - {mountPath: /var/run/noctaya/keys, name: keys, readOnly: true}
        - {mountPath: /var/run/noctaya/keys/models-remote-keys, name: remote-keys, readOnly: true}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 310
      tolerations:
      - {effect: NoExecute, key: node.kubernetes.io/unreachable, operator: Exists, tolerationSeconds: 0}
      - {effect: NoExecute, key: node.kubernetes.io/not-ready, operator: Exists, tolerationSeconds: 30}
      volumes:
      - name: services
        projected:
          defaultMode: 420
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
      - name: demand-auth
        secret: {defaultMode: 288, secretName: models-llmgateway-demand-auth}
      - name: keys
        projected:
          defaultMode: 288
          sources:
          - secret:
              items:
              - {key: keys, path: models-keys/keys}
              name: models-keys
              optional: true
      - name: remote-keys
        secret: {defaultMode: 288, optional: true, secretName: models-remote-keys}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: 930a0050ee852b45fc60be046d6cce91}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models,
    serving.noctaya.io/scaler: ''}
  name: models-llmgateway-scaler
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  progressDeadlineSeconds: 600
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models,
      serving.noctaya.io/scaler: ''}
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
    type: RollingUpdate
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models,
        serving.noctaya.io/scaler: ''}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - preference:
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
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - {name: NOCTAYA_AGGREGATOR_LISTEN_ADDR, value: ':9091'}
        - {name: NOCTAYA_SCALER_LISTEN_ADDR, value: ':9090'}
        - {name: NOCTAYA_MAX_GATEWAY_MEMBERS, value: '16'}
        - {name: NOCTAYA_MAX_GATEWAY_DEMAND, value: '100000'}
        - {name: NOCTAYA_EXPECTED_GATEWAY_MEMBERS, value: '1'}
        - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
        image: noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.12.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 3
          httpGet: {path: /healthz, port: 9091, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 5
        name: scaler
        ports:
        - {containerPort: 9090, name: grpc, protocol: TCP}
        - {containerPort: 9091, name: http, protocol: TCP}
        readinessProbe:
          failureThreshold: 3
          httpGet: {path: /readyz, port: 9091, scheme: HTTP}
          periodSeconds: 2
          successThreshold: 1
          timeoutSeconds: 2
        resources:
          limits: {cpu: '1', memory: 256Mi}
          requests: {cpu: 10m, memory: 64Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 300
          httpGet: {path: /healthz, port: 9091, scheme: HTTP}
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 5
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - {mountPath: /var/run/noctaya/demand-auth, name: demand-auth, readOnly: true}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30
      tolerations:
      - {effect: NoExecute, key: node.kubernetes.io/unreachable, operator: Exists, tolerationSeconds: 0}
      - {effect: NoExecute, key: node.kubernetes.io/not-ready, operator: Exists, tolerationSeconds: 30}
      volumes:
      - name: demand-auth
        secret: {defaultMode: 288, secretName: models-llmgateway-demand-auth}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: c47ac6e7d17380056cf162592e2d9baf}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain,
    serving.noctaya.io/runtime: vllm-nvidia-a10}
  name: plain
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  progressDeadlineSeconds: 2400
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    type: RollingUpdate
  template:
    metadata:
      annotations: {serving.noctaya.io/revision: 6009bef4f0}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain,
        serving.noctaya.io/runtime: vllm-nvidia-a10}
    spec:
      automountServiceAccountToken: false
      containers:
      - args: [/cache/models/hf-ace2cfb7e5a42c22, --served-model-name, plain, --port, '8000', --shutdown-timeout,
          '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy,
          priority]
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
        image: vllm/vllm-openai:v0.35.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep: {seconds: 2}
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /health_generate, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          terminationGracePeriodSeconds: 2
          timeoutSeconds: 10
        name: serving
        ports:
        - {containerPort: 8000, name: http, protocol: TCP}
        readinessProbe:
          failureThreshold: 3
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 10
          successThreshold: 1
          timeoutSeconds: 10
        resources:
          limits: {memory: 23Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 23Gi}
        securityContext: {allowPrivilegeEscalation: false}
        startupProbe:
          failureThreshold: 1800
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 1
          successThreshold: 1
          timeoutSeconds: 1
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /dev/shm, name: dshm}
        - {mountPath: /cache, name: model-cache}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [wait, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready, --source, 'hf://org/c', --timeout,
          2s]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: wait-for-prewarm
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache, readOnly: true}
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 304
      volumes:
      - emptyDir: {medium: Memory}
        name: dshm
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-cache}
---
apiVersion: batch/v1
kind: Job
metadata:
  annotations: {serving.noctaya.io/create-once-hash: data-9233e2ea4debecdd41915775b46152c474ed943708429647038776eb45a46fcd,
    serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/a', serving.noctaya.io/pod-hash: ba1b0c2e36e29bb13234e847d3dcdec9,
    serving.noctaya.io/pulls-hash: 516fb154b46c0769a745e9d54c6bfc13}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  name: chat-prewarm
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  suspend: false
  template:
    metadata:
      annotations: {linkerd.io/inject: disabled}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-prewarm, batch.kubernetes.io/job-name: chat-prewarm,
        job-name: chat-prewarm, serving.noctaya.io/llmservice: chat, sidecar.istio.io/inject: 'false'}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: nvidia.com/gpu.product
                operator: In
                values: [NVIDIA-A10, NVIDIA-L4]
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          successThreshold: 1
          timeoutSeconds: 5
        name: prewarm
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi, nvidia.com/gpu: '1'}
          requests: {cpu: 100m, memory: 128Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache}
        - {mountPath: /tmp, name: tmp}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [--version]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: reserve
        resources:
          limits: {memory: 23Gi}
          requests: {cpu: '4', memory: 23Gi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      restartPolicy: OnFailure
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30
      tolerations:
      - {effect: NoSchedule, key: nvidia.com/gpu, operator: Exists}
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache}
      - emptyDir: {}
        name: tmp
---
apiVersion: batch/v1
kind: Job
metadata:
  annotations: {serving.noctaya.io/create-once-hash: data-99abb6795714df2e39dc83a376fbd0bf90c748008082604e5e9cc38706ca3ffe,
    serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/b-GGUF', serving.noctaya.io/pod-hash: 9fa342071fa3c4b015b4b0da7419b47d,
    serving.noctaya.io/pulls-hash: 516fb154b46c0769a745e9d54c6bfc13}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  name: code-prewarm
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  suspend: false
  template:
    metadata:
      annotations: {linkerd.io/inject: disabled}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-prewarm, batch.kubernetes.io/job-name: code-prewarm,
        job-name: code-prewarm, serving.noctaya.io/llmservice: code, sidecar.istio.io/inject: 'false'}
    spec:
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: code}
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args: [download, --source, 'hf://org/b-GGUF', --target, /cache/models/hf-4124988585693d89, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready,
          --keep=*model-Q4_K_M.gguf*]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          successThreshold: 1
          timeoutSeconds: 5
        name: prewarm
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi, nvidia.com/gpu: '1'}
          requests: {cpu: 100m, memory: 128Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache}
        - {mountPath: /tmp, name: tmp}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [--version]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: reserve
        resources:
          limits: {memory: 13Gi}
          requests: {cpu: '4', memory: 13Gi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      restartPolicy: OnFailure
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30
      tolerations:
      - {effect: NoSchedule, key: nvidia.com/gpu, operator: Exists}
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
      - emptyDir: {}
        name: tmp
---
apiVersion: batch/v1
kind: Job
metadata:
  annotations: {serving.noctaya.io/create-once-hash: data-d6a593529350c4511fd0249c5e5a2c4dea16e15075097e31dd9910e05561fc88,
    serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/c', serving.noctaya.io/pod-hash: e2a0c79be18a5c0cd1442daf1bd045a5,
    serving.noctaya.io/pulls-hash: 516fb154b46c0769a745e9d54c6bfc13}
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  name: plain-prewarm
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  suspend: false
  template:
    metadata:
      annotations: {linkerd.io/inject: disabled}
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain-prewarm, batch.kubernetes.io/job-name: plain-prewarm,
        job-name: plain-prewarm, serving.noctaya.io/llmservice: plain, sidecar.istio.io/inject: 'false'}
    spec:
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: plain}
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args: [download, --source, 'hf://org/c', --target, /cache/models/hf-ace2cfb7e5a42c22, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          successThreshold: 1
          timeoutSeconds: 5
        name: prewarm
        ports:
        - {containerPort: 8080, name: http, protocol: TCP}
        resources:
          limits: {cpu: '2', memory: 1Gi, nvidia.com/gpu: '1'}
          requests: {cpu: 100m, memory: 128Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - {mountPath: /cache, name: model-cache}
        - {mountPath: /tmp, name: tmp}
      dnsPolicy: ClusterFirst
      enableServiceLinks: false
      initContainers:
      - args: [--version]
        command: [noctaya-prewarm]
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.12.0
        imagePullPolicy: IfNotPresent
        name: reserve
        resources:
          limits: {memory: 23Gi}
          requests: {cpu: '4', memory: 23Gi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
      restartPolicy: OnFailure
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30
      tolerations:
      - {effect: NoSchedule, key: nvidia.com/gpu, operator: Exists}
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: plain-cache}
      - emptyDir: {}
        name: tmp
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  name: chat
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: chat}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090',
      targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  name: code
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: code}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090',
      targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: plain, serving.noctaya.io/llmservice: plain}
  name: plain
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: plain}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: plain}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090',
      targetValue: '10'}
    type: external-push
---
apiVersion: v1
data: {chat.json: '{"name":"chat","namespace":"NAMESPACE","created":"2027-01-03T11:15:25Z","models":["chat"],"aliases":["org/a"],"hosts":["chat","chat.NAMESPACE","chat.NAMESPACE.svc","chat.NAMESPACE.svc.cluster.local","10.96.147.36"],"backendUrl":"http://chat-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","enginePriorities":"vllm","backendEndpoints":"dns://chat-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/chat.failure","prewarmingFile":"/var/run/noctaya/services/chat.prewarming","leavingReplicasFile":"/var/run/noctaya/services/chat.leaving","runningReplicasFile":"/var/run/noctaya/services/chat.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/a\"],\"sleepAfter\":3600,\"ignoresClientPriorities\":true}"}',
  chat.keys: models-keys/keys, chat.running: 239.255.0.11, services-10.revision: fec840e78cc3b2b1}
kind: ConfigMap
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models-services-10
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
---
apiVersion: v1
data: {plain.json: '{"name":"plain","namespace":"NAMESPACE","created":"2027-01-03T11:15:25Z","models":["plain"],"aliases":["org/c"],"hosts":["plain","plain.NAMESPACE","plain.NAMESPACE.svc","plain.NAMESPACE.svc.cluster.local","10.96.211.72"],"backendUrl":"http://plain-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","enginePriorities":"vllm","backendEndpoints":"dns://plain-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/plain.failure","prewarmingFile":"/var/run/noctaya/services/plain.prewarming","leavingReplicasFile":"/var/run/noctaya/services/plain.leaving","runningReplicasFile":"/var/run/noctaya/services/plain.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/c\"],\"sleepAfter\":3600,\"ignoresClientPriorities\":true}"}',
  plain.keys: models-keys/keys, plain.running: 239.255.0.8, services-15.revision: 17926a51b44b983d}
kind: ConfigMap
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models-services-15
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
---
apiVersion: v1
data: {code.json: '{"name":"code","namespace":"NAMESPACE","created":"2027-01-03T11:15:25Z","models":["code"],"aliases":["org/b-GGUF"],"hosts":["code","code.NAMESPACE","code.NAMESPACE.svc","code.NAMESPACE.svc.cluster.local","10.96.191.43"],"backendUrl":"http://code-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"20m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","engineRoom":"1","backendEndpoints":"dns://code-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/code.failure","prewarmingFile":"/var/run/noctaya/services/code.prewarming","leavingReplicasFile":"/var/run/noctaya/services/code.leaving","runningReplicasFile":"/var/run/noctaya/services/code.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"llamacpp\",\"format\":\"gguf\",\"architecture\":\"qwen3\",\"quantization\":\"Q4_K_M\",\"digest\":\"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d\",\"size\":5368709120,\"memory\":12121538560,\"deviceMemory\":12121538560,\"context\":40960,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/b-GGUF\"],\"sleepAfter\":3600}"}',
  code.keys: models-keys/keys, code.running: 239.255.0.10, services-8.revision: c3a32211294f4bee}
kind: ConfigMap
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  name: models-services-8
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMGateway, name: models}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
