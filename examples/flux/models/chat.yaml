apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: llamacpp-shared}
spec:
  family: llamacpp
  vendor: nvidia
  accelerator:
    resourceName: nvidia.com/gpu
    sharing: {method: ExtendedResource}
  container:
    image: ghcr.io/ggml-org/llama.cpp:server-cuda-v1.0.0-b12359-b1b770d
    args: [--alias, "{{ .Service.Name }}", --host, 0.0.0.0, --port, "8000"]
    env:
      - {name: LLAMA_ARG_THREADS_HTTP, value: "256"}    # leaves a thread for the probes
    port: {containerPort: 8000}
  podTemplate:
    spec: {runtimeClassName: nvidia}    # remove it if your GPU Pods name no class
  health:
    startup:
      httpGet: {path: /health, port: http}
      periodSeconds: 1
      failureThreshold: 1200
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
metadata: {name: chat, namespace: models}
spec:
  model:
    source: {uri: "hf://unsloth/Qwen3-8B-GGUF:Q4_K_M"}
  runtime:
    name: llamacpp-shared
    argsOverride: [--ctx-size, "16384", --fit-target, "128", --cache-ram, "2048"]
  updatePolicy: Rollback
  resources:
    fraction: {memory: 8Gi}             # of the card: the weights and this context
    cpu: 500m
    memory: 8Gi
  scaling: {min: 0, max: 1, activationTimeout: 20m}
  cache: {size: 6Gi, prewarm: true}
  endpoint:
    stallTimeout: 10m
    authentication:
      secretRef: {name: chat-keys, key: keys}
