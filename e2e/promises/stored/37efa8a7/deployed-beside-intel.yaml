# As `noctaya deploy SOURCE --accelerator-memory 16Gi` of commit 37efa8a7 wrote them, for a node with an Intel GPU.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: llamacpp-cpu
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
spec:
  family: llamacpp
  vendor: cpu
  priority: -1
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-v1.0.0-b12359-b1b770d
    args: [--alias, '{{ .Service.Name }}', --host, 0.0.0.0, --port, '8000', --metrics]
    env:
    - {name: LLAMA_ARG_THREADS_HTTP, value: '256'}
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
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: b
  annotations: {serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":11022630912,"context":32768,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":600}',
    serving.noctaya.io/deployed: '{"request":"188c42521b754e44","fields":{"metadata":{"labels":{}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-cpu","argsOverride":["--model","{{
      .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","32768","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","4608"]},"resources":{"accelerators":0,"cpu":"4","memory":"14848Mi"},"scaling":{"min":0,"max":1,"activationTimeout":"10m","scaleDownStabilization":"10m","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"updatePolicy":"Rollback"}},"embeds":false,"options":{"accelerator_memory":17179869184},"engine_words":0,"file_gateway":"","stated":[],"engine_request":"188c42521b754e44","pool_scales":false}'}
  labels: {app.kubernetes.io/created-by: noctaya-deploy}
  namespace: models
spec:
  model:
    source: {uri: 'hf://org/b-GGUF'}
    task: generate
  runtime:
    name: llamacpp-cpu
    argsOverride: [--model, '{{ .Model.Path }}/model-Q4_K_M.gguf', --ctx-size, '32768', --parallel, '4', --kv-unified,
      --slot-prompt-similarity, '0.000001', --cache-ram, '4608']
  resources: {accelerators: 0, cpu: '4', memory: 14848Mi}
  scaling: {min: 0, max: 1, activationTimeout: 10m, scaleDownStabilization: 10m, drainTimeout: 5m}
  cache: {size: 6Gi, prewarm: true, replaceStranded: true}
  endpoint: {stallTimeout: 10m, maxQueue: 1024}
  updatePolicy: Rollback
