# As commit a277aef9 wrote them, for deployed-models.yaml and for the single model of test_stored.py.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: vllm-nvidia-a10
  resourceVersion: '1'
  uid: uid-2
spec:
  accelerator:
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
    resourceName: nvidia.com/gpu
  container:
    args: ['{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --port, '8000']
    image: vllm/vllm-openai:v0.35.0
    port: {containerPort: 8000}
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
  labels: {app.kubernetes.io/created-by: noctaya-deploy, serving.noctaya.io/deployed-env: f31f649081792f20}
  name: sglang-nvidia-a10-03806f
  resourceVersion: '1'
  uid: uid-4
spec:
  accelerator:
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
    resourceName: nvidia.com/gpu
  container:
    args: [--model-path, '{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --host, 0.0.0.0, --port, '8000', --enable-metrics]
    command: [sglang, serve]
    env:
    - {name: A, value: $$b}
    image: lmsysorg/sglang:v1.0.1
    port: {containerPort: 8000}
  family: sglang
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
  name: vllm-nvidia-a10-956214
  resourceVersion: '1'
  uid: uid-6
spec:
  accelerator:
    nodeSelector: {nvidia.com/gpu.product: NVIDIA-A10}
    resourceName: nvidia.com/gpu
    tolerations:
    - {key: team, operator: Equal, value: ml}
  container:
    args: ['{{ .Model.Path }}', --served-model-name, '{{ .Service.Name }}', --port, '8000']
    image: vllm/vllm-openai:v0.35.0
    port: {containerPort: 8000}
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
  keepImage: true
  lifecycle: {preStopDrain: true}
  priority: -1
  vendor: nvidia
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata:
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"Qwen/Qwen3-8B": "chat", "Second.Model": "second-model", "gpt-4o": "chat"}}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: models
  namespace: models
  resourceVersion: '1'
  uid: uid-1
spec:
  aliases: {Qwen/Qwen3-8B: chat, Second.Model: second-model, gpt-4o: chat}
  drainTimeout: 5m
  serviceSelector:
    matchLabels: {gateway: models}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"d44cc8a699183181","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://Qwen/Qwen3-8B"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","8192","--enable-auto-tool-choice","--tool-call-parser","hermes","--enforce-eager","--chat-template","{{ \"{{\" }} x }}$$y"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h30m","drainTimeout":"5m","priority":2},"cache":{"size":"21Gi","prewarm":true,"kernels":true},"endpoint":{"stallTimeout":"10m"}}},"embeds":false,"options":{"context_length":8192,"gateway":"models"},"engine_words":3,"file_gateway":"models"}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: chat
  namespace: models
  resourceVersion: '1'
  uid: uid-3
spec:
  cache: {kernels: true, prewarm: true, size: 21Gi}
  endpoint: {stallTimeout: 10m}
  model:
    source: {uri: 'hf://Qwen/Qwen3-8B'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, '8192', --enable-auto-tool-choice, --tool-call-parser, hermes, --enforce-eager, --chat-template, '{{ "{{" }} x }}$$y']
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h30m, max: 1, min: 0, priority: 2, scaleDownStabilization: 10m}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"389486280f7eecb7","fields":{"metadata":{"labels":{"gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://Qwen/Qwen3-8B"},"task":"generate"},"runtime":{"name":"sglang-nvidia-a10-03806f","argsOverride":["--context-length","8192","--mem-fraction-static","0.950","--max-total-tokens","8327","--tool-call-parser","qwen25"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"0s","drainTimeout":"5m","priority":2},"cache":{"size":"21Gi","prewarm":true,"kernels":true},"endpoint":{"stallTimeout":"10m"}}},"embeds":false,"options":{"engine":"sglang","gateway":"models"},"engine_words":0,"file_gateway":"models"}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy, gateway: models}
  name: second-model
  namespace: models
  resourceVersion: '1'
  uid: uid-5
spec:
  cache: {kernels: true, prewarm: true, size: 21Gi}
  endpoint: {stallTimeout: 10m}
  model:
    source: {uri: 'hf://Qwen/Qwen3-8B'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--context-length, '8192', --mem-fraction-static, '0.950', --max-total-tokens, '8327', --tool-call-parser, qwen25]
    name: sglang-nvidia-a10-03806f
  scaling: {activationTimeout: 22m, drainTimeout: 5m, max: 1, min: 0, priority: 2, scaleDownStabilization: 0s}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  annotations: {serving.noctaya.io/deployed: '{"request":"fb4a519a3f2a2698","fields":{"metadata":{"labels":{}},"spec":{"model":{"source":{"uri":"hf://Qwen/Qwen3-8B"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10-956214","argsOverride":["--max-model-len","auto","--gpu-memory-utilization","0.880","--enable-auto-tool-choice","--tool-call-parser","hermes","--served-model-name","single","Qwen/Qwen3-8B"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"22m","scaleDownStabilization":"10m","drainTimeout":"5m"},"cache":{"size":"21Gi","storageClassName":"standard","prewarm":true,"kernels":true},"endpoint":{"stallTimeout":"10m"}}},"embeds":false,"options":{"engine":"vllm","accelerators":1,"accelerator_memory":23622320128,"storage_class":"standard","toleration":"team=ml","keep_image":true},"engine_words":0,"file_gateway":""}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  name: single
  namespace: models
  resourceVersion: '1'
  uid: uid-7
spec:
  cache: {kernels: true, prewarm: true, size: 21Gi, storageClassName: standard}
  endpoint: {stallTimeout: 10m}
  model:
    source: {uri: 'hf://Qwen/Qwen3-8B'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --gpu-memory-utilization, '0.880', --enable-auto-tool-choice, --tool-call-parser, hermes, --served-model-name, single, Qwen/Qwen3-8B]
    name: vllm-nvidia-a10-956214
  scaling: {activationTimeout: 22m, drainTimeout: 5m, max: 1, min: 0, scaleDownStabilization: 10m}
