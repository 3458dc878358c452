# The objects of deployed.yaml, and what the operator of commit 1cb7b655 made of them on a real API server.
# All three models served. Then `mended` failed to start on damaged weights, and was repaired.
# Left out: the ids that the server assigns, and every status but the services'.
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
kind: LLMGateway
metadata:
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"org/a": "chat", "org/b-GGUF": "code", "org/c": "mended"}}'}
  finalizers: [serving.noctaya.io/llmgateway]
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: models
spec:
  accessLog: cold
  aliases: {org/a: chat, org/b-GGUF: code, org/c: mended}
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
  annotations: {serving.noctaya.io/deployed: '{"request":"9925d919df0cddaf","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority","--chat-template","/var/run/noctaya/files/chat-451366e3e92f.jinja"],"files":{"chat-451366e3e92f.jinja":"{% for message in messages %}{{ message.content }}{% endfor %}\n"}},"resources":{"accelerators":1,"cpu":"4","memory":"24Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"25Gi","prewarm":true,"replaceStranded":true,"kernels":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024,"isolateEngine":true},"updatePolicy":"Rollback","variants":"80d517dccaa3b232"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":2,"file_gateway":"models","stated":[],"engine_request":"8755d1226f1c8557","pool_scales":false}', serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":17211942912,"memory":24124155904,"deviceMemory":24124155904,"context":28672,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":3600,"ignoresClientPriorities":true}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: chat
spec:
  cache: {kernels: true, prewarm: true, replaceStranded: true, size: 25Gi, strategy: NodeLocalPVC}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    isolateEngine: true
    maxQueue: 1024
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 24Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority, --chat-template, /var/run/noctaya/files/chat-451366e3e92f.jinja]
    files: {chat-451366e3e92f.jinja: '{% for message in messages %}{{ message.content }}{% endfor %}

        '}
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
  variants:
  - adapter: {uri: 'hf://org/sql-lora'}
    name: sql
    version: '@aaaaaaaaaaaaaaaa'
  - name: fast
    overrides: {max_tokens: 1}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2027-01-02T07:58:32Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-02T07:58:32Z', message: 'ScaledObject chat is applied; keepWarm does not yield to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://chat.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 121ms, start: 0s, total: 121ms}
    outcome: Succeeded
    pod: chat-978cb977d-g8hng
    ready: '2027-01-02T07:58:33Z'
    replicasWritten: '2027-01-02T07:58:32.879Z'
    requested: '2027-01-02T07:58:32.879Z'
    scheduled: '2027-01-02T07:58:33Z'
    started: '2027-01-02T07:58:33Z'
  model: {revision: cccccccccccccccccccccccccccccccccccccccc, uri: 'hf://org/a'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-02T07:57:25Z', node: node-a, revision: cccccccccccccccccccccccccccccccccccccccc, startedAt: '2027-01-02T07:57:24Z', state: Complete}
  replicas: 1
  resolvedRuntime: vllm-nvidia-a10
  update:
    attempt: 3d6c24f473
    lastGood: {image: 'vllm/vllm-openai:v0.35.0', inputs: eJyVVVFv2zgM/iuFgL3Fie0kTpy3rsOKAu2uQIa9LIcDI9OxNlnySXLarMh/P1J2ig7Y4XZFgVrkR4rk91F9Ecp0ffBi8yJaW6HmD297J5G/eqfERjT1Zjaz7jADcZ6IAP47GQ9o0EFANlXopVNdUNaQ52Un0ByUwZ3Y7MRR63YnJjtRW9dCiDYPNQY03jofXeBkowLK0LshaGtb/GjdDfQe9P1DBHXgoKUwt1U/BtR6mr+Prr97MEH9AC4get5/zIroqdQB/XBpLQtcL+UK5nVdVlLmZZHKVbWcZ6u8LuYpQFammO3Tok7X2TLHuiwWixrTukgXeV3FfH64m0KyrFzkZZaTscXWuhOZ80VGv8tlmS74bjwqiQ+/dkprAj5zZfm6WHEWbPdYVcoc7ml6oSHPIi0LhkIHe6VVUEjj2nzl4LbTOHRLgGCtJs+fXF+k7hMNaoRG2kafRuyua5ogueZFmpJNHYx16G+0QhMenbLuck1wPZ7FhLg5+D+O6JyqSBJfRZK08JxErSQaDSP6YOlPkqCBvcaEzwnXlMjG0gSibziD1gnx6NGRsUFHZUavlw1Wvabmk85qJU9k7YZqThEgGwhJQGqbJTcRsyO4mevNzFgZ4ASzWmn0swhbLLN5UeAcy7yeflPmG1D7IgJY0/+GIeG+uyKRXlFRHg54pczl01+9O7+8XE7TyJ0JV+czRaCpOOjdeWd4FWiYkYJ4FUiJmreEhE6imQjZ9XTPghoYNEOHfHGrOFACzSBuX+C1OrDvE0353tLUHr/cUAyLjyOWFMHzwSdw7cDURHxHZ1D7y9EhjUrilpKZCquRT7L3tCltVAil4uVMzFFVChLIUvHq50JqaJU+jShyHalV6+g8BLylaJNwczQWoLV3HKxamtQYO4vX2I70oTbHdDpfTtNRWawomuz0gfU0fYTQ0FQHSaA7YjUKzXC5k4jckp1ENeUOLtjOukAf6zRNmep4pBrM0GQTQifelPcY3Qw+00DecMQxF/7GAQ2tEuPt7EDcTYSherYUIEf8z4Bp52zVy8Dcfbn7cHedXNNU+ZoGQYdmuAFoy0lKfODabjFW2wH7xWxEXtoYyud3l2ixfdgiNVKxnFIyakWs/Feuv17f6t9ISpsCStND/LmhWTRWk3YKAtKyKhNf2FtHwnpE4r56jcsplw/gQt/9z7a6nxNlv7o/Ww9caVWjPEkd5Un63wbbfXBE6ihvprOCjmqlTGIFVVniop5LMVTXUm2i3Kf1ar3OKxbw8O+BrFEfbav4W/7mz6iGIVpbqPxW2yfemBq0x5iRHjtePkbgs+w9vwt8oOUw4Y53hKmj8p5ABX9vzeE1ujckpv0lGiLg2vgn3q8IOf8DUXuTyQ==, revision: 9b0f7882da, runtime: vllm-nvidia-a10, servedAt: '2027-01-02T07:58:33Z', source: 'hf://org/a'}
    message: this revision has served
    revision: 9b0f7882da
    since: '2027-01-02T07:58:33Z'
    state: Verified
  usage:
    acceleratorSeconds: {saved: 69.528, starting: 0.302}
    accelerators: {idle: 1}
    asOf: '2027-01-02T07:58:33.879Z'
    history:
    - {accelerators: 1, from: '2027-01-02T07:58:33.577Z', node: node-a, state: Starting, until: '2027-01-02T07:58:33.879Z'}
    - {accelerators: 1, from: '2027-01-02T07:58:33.879Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 69.528, starting: 0.302}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-02T07:57:24.049Z'
    starts: 1
  variants:
  - {digest: eb6f304526ed, name: sql, rank: 8, state: Ready}
  - {name: fast, state: Ready}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"9494dabe3ebf12ce","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{ .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","5760"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"22a5eac239fcd082","pool_scales":false}', serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":3600}', serving.noctaya.io/memory-shortage: 'for lack of spare memory, long requests run one at a time; a shorter context needs less'}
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
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '40960', --parallel, '4', --kv-unified, --slot-prompt-similarity, '0.000001', --cache-ram, '5760']
    name: llamacpp-nvidia-a10
  scaling: {activationTimeout: 20m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2027-01-02T07:58:29Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-02T07:58:29Z', message: 'ScaledObject code is applied; keepWarm does not yield to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://code.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 71ms, start: 0s, total: 71ms}
    outcome: Succeeded
    pod: code-5f578bd699-c5qcv
    ready: '2027-01-02T07:58:33Z'
    replicasWritten: '2027-01-02T07:58:32.929Z'
    requested: '2027-01-02T07:58:32.929Z'
    scheduled: '2027-01-02T07:58:33Z'
    started: '2027-01-02T07:58:33Z'
  model: {revision: cccccccccccccccccccccccccccccccccccccccc, uri: 'hf://org/b-GGUF'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-02T07:57:25Z', node: node-a, revision: cccccccccccccccccccccccccccccccccccccccc, startedAt: '2027-01-02T07:57:24Z', state: Complete}
  replicas: 1
  resolvedRuntime: llamacpp-nvidia-a10
  update:
    attempt: 86c7d9c9bc
    lastGood: {image: 'ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d', inputs: eJytVW1v2zYQ/isFP1u2ZFvyyzdv2dxgTufGWYGhKYwTeZaIUqJKUU5Sw/99d5STpkA+bMCkDxbv/e55jj4JXTedb8XyJCqr0PBHazsnkb86p8VSlIflaGRdMcqj9fqv38V5IDy0X0lTYI0OPLJIYSudbry2NWlO9wLrQtd4L5b3whioQDbNvRjci4N1FfggL4ruEGTgZKk9St+53uPbA9aToPrWQe31d+DAQfVxuv9jfxN0ShfY9qHGoFR6kGkO+ThT+VylMs0ghQXmSZpMpxmqBUwWkOSLGS5yGM9zzCYHGc/jOJkmKsRr9XdOn06y+SxeJOOYZBVW1j2RNBnTm07macZihUct8eZtpbS1x0cubBovggSrHJXSdbGhsfjyomFTaCDXRnuNLUk/s3PVGOzbJQNvrSHNFy4vAPMBqmfTH6BcDAxiszp4dKSfZHF8FgOabdH+eUTntCJQP4so6pEeiNPp3fCGv4db8OW783kUNFE/4SGjQ1ZRJP1jxKOhQ+gnCBtwYEyIMw2Cr8eoq/VBowrH1lgfNY6a8eRcaQNO+ydSxcOYn6QPDbLEyEFFp3RGob8MhMO+0cBKkBINk8w6OicDIZuO+MUpe2TokEzWmikYggUGe2ZlwboP1NHGSjDbT7+ST2hjKTJyGIjG4QO4Siy965DzNgYk7si5VtRFEFNY1xEBqzB3cn3mclQftdIQQcLzuNhw8gNQs0+vLEl9xFpZR7LeKeTWNgxkGXFTRBigbXEcQFdQcKailG6o7agoKhMx1CHgkCIuW3SEaCQ7BdExGdJIozwZT9IF/eSzWawuuPd4g9HQXvDekScRd8jdEOIBhNK2vgeG3x5d61hEy9GfK/ROy5bhwfpIYU+i7uex2axuVvvV7Xp/9/72t9XVbv/+7m7LPYPp2GCcZgTOD/ur/eb6l9vV7d/77eru/SvDUde6kWGsRv2YRkbnyzel2fS1nMfQS8WZCgy1L18Slt4zBC8j3gY1d3YmcF/xi32euXcBu884pJUcFcS7gaiJTjtykBf7nw2GxHfVSc+8+3R9db2KVsQOTlMiGF/2GYDuAWwDu7m2NYZqG2C9GF0sn9voy+crl+hlO79DakTxKsQkNJqY9X/EGhBttaHb966kEZTWEP0zMkRX6TrcvWtHu7FFoq168RtTrNaD813zHytofg6UvJU/mfcQGX1A+SRN2C7a2Z23zZUjLC8beu6rqKgGgXKWpdNUKr5e+r8Hkgb4q0rzt/yXzwXs3ttYUO3O2Ade7AOYFkNEugP5nmALfJRdy1cWH2h/a3/Na8zIUHkPoH27sXXx4t3VxJX82RuCwapuH/gKCCbnfwAaZ3tm, revision: ec76545cd1, runtime: llamacpp-nvidia-a10, servedAt: '2027-01-02T07:58:34Z', source: 'hf://org/b-GGUF'}
    message: this revision has served
    revision: ec76545cd1
    since: '2027-01-02T07:58:34Z'
    state: Verified
  usage:
    acceleratorSeconds: {saved: 69.613, starting: 0.521}
    accelerators: {idle: 1}
    asOf: '2027-01-02T07:58:34.128Z'
    history:
    - {accelerators: 1, from: '2027-01-02T07:58:33.607Z', node: node-a, state: Starting, until: '2027-01-02T07:58:34.128Z'}
    - {accelerators: 1, from: '2027-01-02T07:58:34.128Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 69.613, starting: 0.521}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-02T07:57:23.994Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"684fae8bdfc5b410","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/c"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"21Gi","prewarm":true,"replaceStranded":true,"kernels":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models"},"engine_words":0,"file_gateway":"models","stated":[],"engine_request":"86e519e0b3f840f6","pool_scales":false}', serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/c"],"sleepAfter":3600,"ignoresClientPriorities":true}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: mended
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
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority]
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
  updatePolicy: Rollback
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2027-01-02T07:58:38Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2027-01-02T07:58:29Z', message: 'ScaledObject mended is applied; keepWarm does not yield to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2027-01-02T07:57:23Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://mended.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: mended-689bf95bb8-9fz5g
    ready: '2027-01-02T07:58:40.655Z'
    replicasWritten: '2027-01-02T07:58:40.655Z'
    requested: '2027-01-02T07:58:40.655Z'
    scheduled: '2027-01-02T07:58:40.655Z'
    started: '2027-01-02T07:58:40.655Z'
  model: {revision: cccccccccccccccccccccccccccccccccccccccc, uri: 'hf://org/c'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2027-01-02T07:58:38Z', node: node-a, revision: cccccccccccccccccccccccccccccccccccccccc, startedAt: '2027-01-02T07:58:37Z', state: Complete}
  recentActivations:
  - {ended: '2027-01-02T07:58:38.505Z', message: no replica can start until the weights are downloaded again, outcome: Failed, requested: '2027-01-02T07:58:36.622Z'}
  - durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    ended: '2027-01-02T07:58:34.494Z'
    outcome: Succeeded
    pod: mended-689bf95bb8-79k7q
    ready: '2027-01-02T07:58:33.011Z'
    replicasWritten: '2027-01-02T07:58:33.011Z'
    requested: '2027-01-02T07:58:33.011Z'
    scheduled: '2027-01-02T07:58:33.011Z'
    started: '2027-01-02T07:58:33.011Z'
  repair:
    commit: cccccccccccccccccccccccccccccccccccccccc
    job: e4a55592-e0ad-4a11-8786-3018fded618f
    message: the engine has started after the changed files of its weights were downloaded again
    revision: 6009bef4f0
    since: '2027-01-02T07:58:40Z'
    state: Repaired
    steps: [Check, Weights]
    weights: 7d100f54ac
  replicas: 1
  resolvedRuntime: vllm-nvidia-a10
  update:
    attempt: f139607d96
    lastGood: {image: 'vllm/vllm-openai:v0.35.0', inputs: eJyVVNtu2zgQ/ZWCz5atm+XLW5qiQYCka8CLvtSLBU2NJKIUqSUpJ67hf98ZUg5SoMB2/WJxLpwzc87wwqQeRu/Y9sJ6U4OiD2dGK4C+RivZlnXNdrEwtl0Idp0xz913NLagwXIPZKrBCSsHL41Gz+XAQLdSw4FtD+ykVH9gswNrjO25DzbHG/CgnbEuuLgVnfQg/Ghj0t708NnYez46rp6eQ9DALe8xze7ljxi1nucfg+ufkWsvf3ACEDwfP2dV8NSyBReLNqKC9VKseNE0m1qIfFOlYlUvi2yVN1WRcp5tUsiOadWk62yZQ7OpyrKBtKnSMm/qcJ+LtbOqWGflKl3lKRp76I09ozkv03JdLddlkVNtOEkBz792CqM9vBKyolhtyAL9Eepa6vYJp+c79JTppqJQPvCjVNJLwHFtv1FyPyiI3WKAN0ah5y/CF6j7goOaQgNtk08BDHcNTpCqVilBl602Fty9kqD9zkpjb2W8HeHKZshN6/44gbWyRkl8Y0nS89ckaCVRoCli9Ab/kgQ0PypI6JwQpkR0BicQfPHMlUqQRwcWjR1YhBm8TnRQjwqbTwajpDijdYhozoidIcTQWNApFwIUaQ/lg1TMmBhGlF2JOZEJPOTFgyRlCo43B017EmtLvi+I/ckglt3Xe8whSikjwwyqCi/c9rH/GfsOVoNyt6OFQXEBe7xM11BPU0L7iPrrw9zxKpJ8ok+yljzhWcre/ASk4b1U5ykKXSfQtbF4jgnvG98m1BwKheMyWUqWPW9vFRahjBlw6nJ7SufFcp5OfBFPl8uH+TOxNN9x3324XuOgwZ6gnujTBHcWIvdoR6rm1MEtdjDW48c6TVPiIBwRg45Ndt4P7B28XXBT8BUH8o4jyrnxNw0otjpHGS9a5G7GNOLZY4KY4n8OmA/W1KPwxN3Xx0+Pd8kdTpXKdMCV72IFjrsDLiiEsD1AQDtw8rPFFHlrI8Kn1wxpMaPfAzZSk5xSNCqJrPzXXX+/vYC/cekMeZcKn7c/O5xFZxRqp8JAXAGpw7v1YFFYO0Du67e8HO9ynls/Dv+zreHni7Jf1c/WkSslGxBnoYI8Uf97b4ZPFkmd5H2NKHrEwPDV2ByhKRuSWnxc0Rp00PeSvsVv/ibWY7YyvHZ7ZV5oMxquHIQb8amgJaMIeBWjo/2nAy6B9o+0C0QRwnvh0rsno9u37FGjaI63bB4C7rR7oT0KIdd/AVeSU8U=, revision: 6009bef4f0, runtime: vllm-nvidia-a10, servedAt: '2027-01-02T07:58:34Z', source: 'hf://org/c'}
    message: this revision has served
    revision: 6009bef4f0
    since: '2027-01-02T07:58:34Z'
    state: Verified
  usage:
    acceleratorSeconds: {idle: 0.4, saved: 74.783, starting: 1.576}
    accelerators: {idle: 1}
    asOf: '2027-01-02T07:58:40.781Z'
    history:
    - {accelerators: 1, from: '2027-01-02T07:58:33.634Z', node: node-a, state: Starting, until: '2027-01-02T07:58:34.102Z'}
    - {accelerators: 1, from: '2027-01-02T07:58:34.102Z', node: node-a, state: Awake, until: '2027-01-02T07:58:34.502Z'}
    - {accelerators: 1, from: '2027-01-02T07:58:36.822Z', node: node-a, state: Starting, until: '2027-01-02T07:58:37.930Z'}
    - {accelerators: 1, from: '2027-01-02T07:58:40.781Z', node: node-a, state: Awake}
    replicaSeconds: {idle: 0.4, saved: 74.783, starting: 1.576}
    replicas: {idle: 1}
    share: 1
    since: '2027-01-02T07:57:24.022Z'
    starts: 2
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: vllm-nvidia-a10}
  annotations: {deployment.kubernetes.io/revision: '2', serving.noctaya.io/pod-hash: 54f2d7edd343c645695a1c04201abae0}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: vllm-nvidia-a10}
      annotations: {serving.noctaya.io/adapters: 7ad99e4f3c, serving.noctaya.io/file-0: '{% for message in messages %}{{ message.content }}{% endfor %}

          ', serving.noctaya.io/revision: 9b0f7882da}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: noctaya-files
        downwardAPI:
          items:
          - path: chat-451366e3e92f.jinja
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/file-0'']'}
          defaultMode: 420
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache}
      - name: noctaya-adapter-orders
        configMap: {name: chat-adapters, defaultMode: 420}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --source, 'hf://org/a', --timeout, 2s]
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
      - name: prepare-adapters
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [adapters, --root, /cache/adapters/chat/ac763df529, --order, /var/run/noctaya/adapter-orders/7ad99e4f3c, --strict, --offline]
        resources:
          limits: {cpu: '1', memory: 128Mi}
          requests: {cpu: 10m, memory: 48Mi}
        volumeMounts:
        - {name: noctaya-adapter-orders, readOnly: true, mountPath: /var/run/noctaya/adapter-orders}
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
        args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout, '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority, --chat-template, /var/run/noctaya/files/chat-451366e3e92f.jinja, --enable-lora, --max-lora-rank, '16', --max-loras, '8']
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
        - {name: VLLM_ALLOW_RUNTIME_LORA_UPDATING, value: '1'}
        - {name: VLLM_LORA_RESOLVER_CACHE_DIR, value: /cache/adapters/chat/ac763df529}
        - {name: VLLM_SKIP_MODEL_NAME_VALIDATION, value: '0'}
        resources:
          limits: {memory: 24Gi, nvidia.com/gpu: '1'}
          requests: {cpu: '4', memory: 24Gi}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: noctaya-files, readOnly: true, mountPath: /var/run/noctaya/files}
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
apiVersion: apps/v1
kind: Deployment
metadata:
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: llamacpp-nvidia-a10}
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: 43f1369fe33bcca570a307285a170b99}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: llamacpp-nvidia-a10}
      annotations: {serving.noctaya.io/revision: ec76545cd1}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --source, 'hf://org/b-GGUF', --timeout, 2s]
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
        args: [--alias, code, --host, 0.0.0.0, --port, '8000', --metrics, --model, /cache/models/hf-4124988585693d89/model-Q4_K_M.gguf, --ctx-size, '40960', --parallel, '4', --kv-unified, --slot-prompt-similarity, '0.000001', --cache-ram, '5760']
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
        - {name: LLAMA_ARG_LOG_VERBOSITY, value: '4'}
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
  name: mended
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended, serving.noctaya.io/runtime: vllm-nvidia-a10}
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: d99bc31ee2358df0492da2bc08486c10}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended, serving.noctaya.io/runtime: vllm-nvidia-a10}
      annotations: {serving.noctaya.io/revision: 6009bef4f0}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: mended-cache}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready, --source, 'hf://org/c', --timeout, 2s]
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
        args: [/cache/models/hf-ace2cfb7e5a42c22, --served-model-name, mended, --port, '8000', --shutdown-timeout, '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority]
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
apiVersion: apps/v1
kind: Deployment
metadata:
  name: models-llmgateway
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: dab198878217a951614442b61d80edcf}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat}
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
        image: noctaya.invalid/noctaya/noctaya-gateway:0.11.0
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
  annotations: {deployment.kubernetes.io/revision: '1', serving.noctaya.io/pod-hash: 2379358d47fec931378b8634b9b502a1}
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
        image: noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.11.0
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
  clusterIP: 10.96.49.238
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  clusterIP: 10.96.199.23
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  clusterIP: 10.96.180.207
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  clusterIP: 10.96.204.114
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
---
apiVersion: v1
kind: Service
metadata:
  name: mended
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended-gateway, serving.noctaya.io/gateway: mended, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: mended}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.188.22
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
---
apiVersion: v1
kind: Service
metadata:
  name: mended-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  annotations: {serving.noctaya.io/repair: '{"state": "Repaired", "steps": ["Check", "Weights"], "since": "2027-01-02T07:58:40Z", "message": "the engine has started after the changed files of its weights were downloaded again", "revision": "6009bef4f0", "weights": "7d100f54ac", "commit": "cccccccccccccccccccccccccccccccccccccccc", "job": "e4a55592-e0ad-4a11-8786-3018fded618f"}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  clusterIP: 10.96.149.166
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
---
apiVersion: v1
kind: Service
metadata:
  name: mended-pods
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: backend, protocol: TCP, port: 8000, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  clusterIP: None
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  clusterIP: 10.96.114.186
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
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
  clusterIP: 10.96.135.214
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: chat-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: 7cd2064ad869beda3a4daf06fcd4b20f300322c6ecfb99675880be3454d60d96}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
  finalizers: [kubernetes.io/pvc-protection]
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 25Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: code-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  annotations: {serving.noctaya.io/create-once-hash: f950200a5b4cb984a8b4a0a801201391323df0f0eaef2b21d2a10f7fe54988be}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
  finalizers: [kubernetes.io/pvc-protection]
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
  name: mended-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
  finalizers: [kubernetes.io/pvc-protection]
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: v1
kind: Secret
metadata: {name: models-keys}
data: {keys: c2stMjMxMDc2YWVhMzVkOGY1MDg1NzE2MTAwMTI1M2VlYmVlZGY2N2MyZWI2NDFmODJhIG5hbWU9bGFwdG9wCm5hbWU9YXBwIGtleT1zay1jYWZjZDgwYzhiZjQ1MGRlMGJiNmVjNTY3MTU0YzY0MGE4YWUxODdjYmU4ZGI0NzYgbW9kZWxzPXNxbCxmYXN0IHJwbT02MAo=, keys.deployed: MWUyYWRhODg4NDgzODJjNWFhYmU1M2Q0Y2YyMmI3MjVkZTQwYzI0ZGVkMGM1MzkzYjRiZDI4ZGM5YzZlNTdhMwpjYmJiMDRlMjkyOGQ2MWRhNDI0ZTViYjRjMDhhZThkMjY4ODEwOWZiNDEwNDUxYzc3Y2E0OWI2YWQxOTBiYjUxCg==}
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
data: {token: c0s5SW1LSVBWVFcxWFg3TVEyQ1VJTTBfa3djRkoycE54QW5LTUtOdXNtOA==}
type: Opaque
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: data-9233e2ea4debecdd41915775b46152c474ed943708429647038776eb45a46fcd, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/a', serving.noctaya.io/pod-hash: 325de8676990e03ddc7a9cb01dbd5df7, serving.noctaya.io/pulls-hash: e688cb914d5f4567cea8c16f882afde3}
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
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-prewarm, batch.kubernetes.io/job-name: chat-prewarm, job-name: chat-prewarm, serving.noctaya.io/llmservice: chat, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [--version]
        resources:
          limits: {memory: 24Gi}
          requests: {cpu: '4', memory: 24Gi}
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready]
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
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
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
  name: code-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  annotations: {serving.noctaya.io/create-once-hash: data-99abb6795714df2e39dc83a376fbd0bf90c748008082604e5e9cc38706ca3ffe, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/b-GGUF', serving.noctaya.io/pod-hash: 9fa342071fa3c4b015b4b0da7419b47d, serving.noctaya.io/pulls-hash: e688cb914d5f4567cea8c16f882afde3}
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
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-prewarm, batch.kubernetes.io/job-name: code-prewarm, job-name: code-prewarm, serving.noctaya.io/llmservice: code, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/b-GGUF', --target, /cache/models/hf-4124988585693d89, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --keep=*model-Q4_K_M.gguf*]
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
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: code}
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
  name: mended-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  annotations: {serving.noctaya.io/create-once-hash: data-e89bec90ca3f95ebe697693d4b457a696aa82978acac3a9fba698f60a3351a0a, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/c', serving.noctaya.io/pod-hash: 34d402557063c3038d161211da0736a8, serving.noctaya.io/pulls-hash: e688cb914d5f4567cea8c16f882afde3}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: mended, controller: true, blockOwnerDeletion: true}
spec:
  parallelism: 1
  completions: 1
  activeDeadlineSeconds: 43800
  backoffLimit: 4
  manualSelector: false
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended-prewarm, batch.kubernetes.io/job-name: mended-prewarm, job-name: mended-prewarm, serving.noctaya.io/llmservice: mended, sidecar.istio.io/inject: 'false'}
      annotations: {linkerd.io/inject: disabled}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: mended-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.11.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/c', --target, /cache/models/hf-ace2cfb7e5a42c22, --marker, /cache/models/hf-ace2cfb7e5a42c22/.noctaya-ready]
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        env:
        - {name: NOCTAYA_PREWARM_REPAIR, value: 'true'}
        - {name: NOCTAYA_PREWARM_RETRY_LIMIT, value: 30s}
        - {name: NOCTAYA_PREWARM_SERVED_REVISION, value: cccccccccccccccccccccccccccccccccccccccc}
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
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: mended}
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
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: chat-backend
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ingress:
  - from:
    - podSelector:
        matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-gateway, serving.noctaya.io/gateway: chat}
    - podSelector:
        matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  - from:
    - namespaceSelector:
        matchLabels: {serving.noctaya.io/monitoring-access: 'true'}
  policyTypes: [Ingress]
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
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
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
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: mended, serving.noctaya.io/llmservice: mended}
  name: mended
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: mended}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: mended}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: chat-adapters
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
data: {7ad99e4f3c: eNoli0EOgyAQRe8yaw2oqOAheoGmiwEGNQFpQbsx3r2YLv97759A27xuBBN8vQ9QgcZMDww3YQbNQixESz6zxdVSNpbbxrRKCxRclhwtvndKGabnCdv/lz++mByPZMo84UhroYubGItpZkXXPiYsjYkhrHuRrZNOqa7nlmtFoxJG9r0Yuw7JNUq6ZtASB5JwVWDXmfJ9Ij24jou+HcjC9bp+4Cg+yw==, record: eJxVkdtuhCAQht9lrt2oIAq+StM0HIbVFKWLuslm47t30DbdckNm+P6fOTzB6AUX6J+gbddy5wVTOfJ6GsMDeriHMEEBU3QYPmY9IeVKq+2A5ZFbysFfpKxd5WrLlGl0U0kSHAixdtDr5QwKuMewHQ4Nrxgz3BmT0QHt51HDcgv5SnjbcFmJc6rSaHxtEPad9JiWMc7Evj3hp5isKcCN11OBpvW8agRr0VE+6fkTelnAErdkMbtvaSRu8H1ZxnQtSX8JMWkgfxunacwuzEuvFBeVq4zCTjVWCtF0nGv0tZK+bo3ULUrY3wsIepvtQKpOO6Ww8dzSzwuua6AaaAQdQ+6FYOJo4sTPob8oKMq7IP5lEwVop79Waju/uzGhXWN6/O3g97nMcy7/Kc/W63an8w2UJJde}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-10
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {chat.json: '{"name":"chat","namespace":"NAMESPACE","created":"2027-01-02T07:57:11Z","models":["chat"],"aliases":["org/a"],"hosts":["chat","chat.NAMESPACE","chat.NAMESPACE.svc","chat.NAMESPACE.svc.cluster.local","10.96.49.238"],"variants":{"engine":"vllm","variants":[{"name":"sql","adapter":{"folders":["sql-eb6f304526ed"]}},{"name":"fast","overrides":{"max_tokens":1}}]},"backendUrl":"http://chat-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","enginePriorities":"vllm","backendEndpoints":"dns://chat-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/chat.failure","prewarmingFile":"/var/run/noctaya/services/chat.prewarming","leavingReplicasFile":"/var/run/noctaya/services/chat.leaving","runningReplicasFile":"/var/run/noctaya/services/chat.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":17211942912,\"memory\":24124155904,\"deviceMemory\":24124155904,\"context\":28672,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/a\"],\"sleepAfter\":3600,\"ignoresClientPriorities\":true}"}', chat.keys: models-keys/keys, chat.running: 239.255.0.9, services-10.revision: 98f62f04a8623bc7}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-5
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {mended.json: '{"name":"mended","namespace":"NAMESPACE","created":"2027-01-02T07:57:11Z","models":["mended"],"aliases":["org/c"],"hosts":["mended","mended.NAMESPACE","mended.NAMESPACE.svc","mended.NAMESPACE.svc.cluster.local","10.96.188.22"],"backendUrl":"http://mended-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","enginePriorities":"vllm","backendEndpoints":"dns://mended-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/mended.failure","prewarmingFile":"/var/run/noctaya/services/mended.prewarming","leavingReplicasFile":"/var/run/noctaya/services/mended.leaving","runningReplicasFile":"/var/run/noctaya/services/mended.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/c\"],\"sleepAfter\":3600,\"ignoresClientPriorities\":true}"}', mended.keys: models-keys/keys, mended.running: 239.255.0.16, services-5.revision: 47a156ba0e8dc035}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-8
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {code.json: '{"name":"code","namespace":"NAMESPACE","created":"2027-01-02T07:57:11Z","models":["code"],"aliases":["org/b-GGUF"],"hosts":["code","code.NAMESPACE","code.NAMESPACE.svc","code.NAMESPACE.svc.cluster.local","10.96.180.207"],"backendUrl":"http://code-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"20m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","engineRoom":"1","backendEndpoints":"dns://code-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/code.failure","prewarmingFile":"/var/run/noctaya/services/code.prewarming","leavingReplicasFile":"/var/run/noctaya/services/code.leaving","runningReplicasFile":"/var/run/noctaya/services/code.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"llamacpp\",\"format\":\"gguf\",\"architecture\":\"qwen3\",\"quantization\":\"Q4_K_M\",\"digest\":\"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d\",\"size\":5368709120,\"memory\":12121538560,\"deviceMemory\":12121538560,\"context\":40960,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/b-GGUF\"],\"sleepAfter\":3600}"}', code.keys: models-keys/keys, code.running: 239.255.0.12, services-8.revision: d32d6b16c6eef77c}
