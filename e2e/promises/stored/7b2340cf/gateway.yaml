# The objects of deployed.yaml, and what the operator of commit 7b2340cf made of them on a real API server.
# Each `commonMetadata` got an annotation first. Both models run.
# Left out: the ids that the server assigns, and every status but the services'.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: vllm-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy, cost-centre: '0471', stage: test, team: search}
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
  name: llamacpp-nvidia-a10
  labels: {app.kubernetes.io/created-by: noctaya-deploy, cost-centre: '12', stage: test}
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
  name: models
  labels: {app.kubernetes.io/created-by: noctaya-deploy, cost-centre: '0471', stage: test}
  annotations: {serving.noctaya.io/deployed: '{"aliases": {"org/a": "chat", "org/b-GGUF": "code"}}', serving.noctaya.io/deployed-labels: '{"option": {"stage": "test"}, "file": {"cost-centre": "0471"}}'}
spec:
  accessLog: cold
  aliases: {org/a: chat, org/b-GGUF: code}
  authentication:
    secretRef: {key: keys, name: models-keys}
  commonMetadata:
    annotations: {example.com/owner: Search team}
    labels: {cost-centre: '0471', stage: test}
  drainTimeout: 5m
  replicas: 1
  serviceSelector:
    matchLabels: {gateway: models}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
  labels: {app.kubernetes.io/created-by: noctaya-deploy, cost-centre: '0471', gateway: models, stage: test, team: search}
  annotations: {serving.noctaya.io/deployed: '{"request":"0ded1b18412eafd7","fields":{"metadata":{"labels":{"stage":"test","cost-centre":"0471","team":"search","gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/a"},"task":"generate"},"runtime":{"name":"vllm-nvidia-a10","argsOverride":["--max-model-len","auto","--enable-auto-tool-choice","--tool-call-parser","hermes","--scheduling-policy","priority"]},"resources":{"accelerators":1,"cpu":"4","memory":"23Gi"},"scaling":{"min":0,"max":2,"activationTimeout":"22m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m","metric":"load"},"cache":{"size":"21Gi","strategy":"PerReplica","prewarm":true,"replaceStranded":true,"kernels":true},"endpoint":{"stallTimeout":"10m","maxQueue":2048},"commonMetadata":{"labels":{"stage":"test","cost-centre":"0471","team":"search"}}}},"embeds":false,"options":{"max_replicas":2,"sleep_after":"1h","gateway":"models","label":"stage=test"},"engine_words":0,"file_gateway":"models","stated":["labels"],"engine_request":"85e3061049bb0d55","pool_scales":false}', serving.noctaya.io/description: '{"engine":"vllm","format":"safetensors","architecture":"SomeForCausalLM","parameterSize":"8.2B","quantization":"BF16","digest":"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd","size":16381470720,"memory":24048658432,"deviceMemory":24048658432,"context":33792,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/a"],"sleepAfter":3600,"ignoresClientPriorities":true}'}
spec:
  cache: {kernels: true, prewarm: true, replaceStranded: true, size: 21Gi, strategy: PerReplica}
  commonMetadata:
    annotations: {example.com/owner: Search team}
    labels: {cost-centre: '0471', stage: test, team: search}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 2048
    openAICompatible: true
    stallTimeout: 10m
  model:
    source: {uri: 'hf://org/a'}
    task: generate
  resources: {accelerators: 1, cpu: '4', memory: 23Gi}
  runtime:
    argsOverride: [--max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority]
    name: vllm-nvidia-a10
  scaling: {activationTimeout: 22m, drainTimeout: 5m, keepWarm: 1h, max: 2, maxWait: 1m, metric: load, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 10m, target: 10, turns: true}
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T19:48:42Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T19:47:30Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T19:48:42Z', message: 'ScaledObject chat is applied; keepWarm does not yield to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T19:47:30Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  desiredReplicas: 1
  endpointURL: http://chat.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: chat-7845f66dff-2lcwq
    ready: '2026-12-31T19:48:43.328Z'
    replicasWritten: '2026-12-31T19:48:43.328Z'
    requested: '2026-12-31T19:48:43.328Z'
    scheduled: '2026-12-31T19:48:43.328Z'
    started: '2026-12-31T19:48:43.328Z'
  model: {revision: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, uri: 'hf://org/a'}
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T19:47:32Z', revision: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, startedAt: '2026-12-31T19:47:31Z', state: Complete}
  replicas: 1
  resolvedRuntime: vllm-nvidia-a10
  usage:
    acceleratorSeconds: {saved: 72.594, starting: 0.13}
    accelerators: {idle: 1}
    asOf: '2026-12-31T19:48:43.930Z'
    history:
    - {accelerators: 1, from: '2026-12-31T19:48:43.800Z', node: node-a, state: Starting, until: '2026-12-31T19:48:43.930Z'}
    - {accelerators: 1, from: '2026-12-31T19:48:43.930Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 72.594, starting: 0.13}
    replicas: {idle: 1}
    share: 1
    since: '2026-12-31T19:47:31.206Z'
    starts: 1
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: code
  labels: {app.kubernetes.io/created-by: noctaya-deploy, cost-centre: '12', gateway: models, stage: test}
  annotations: {serving.noctaya.io/deployed: '{"request":"8339d1b6bf10c842","fields":{"metadata":{"labels":{"stage":"test","cost-centre":"12","gateway":"models"}},"spec":{"model":{"source":{"uri":"hf://org/b-GGUF"},"task":"generate"},"runtime":{"name":"llamacpp-nvidia-a10","argsOverride":["--model","{{ .Model.Path }}/model-Q4_K_M.gguf","--ctx-size","40960","--parallel","4","--kv-unified","--slot-prompt-similarity","0.000001","--cache-ram","5760"]},"resources":{"accelerators":1,"cpu":"4","memory":"13Gi"},"scaling":{"min":0,"max":1,"activationTimeout":"20m","scaleDownStabilization":"10m","keepWarm":"1h","drainTimeout":"5m"},"cache":{"size":"6Gi","prewarm":true,"replaceStranded":true},"endpoint":{"stallTimeout":"10m","maxQueue":1024},"commonMetadata":{"labels":{"stage":"test","cost-centre":"12"}}}},"embeds":false,"options":{"sleep_after":"1h","gateway":"models","label":"stage=test"},"engine_words":0,"file_gateway":"models","stated":["labels"],"engine_request":"22a5eac239fcd082","pool_scales":false}', serving.noctaya.io/description: '{"engine":"llamacpp","format":"gguf","architecture":"qwen3","quantization":"Q4_K_M","digest":"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d","size":5368709120,"memory":12121538560,"deviceMemory":12121538560,"context":40960,"embeddingLength":4096,"capabilities":["completion","tools"],"sourceNames":["org/b-GGUF"],"sleepAfter":3600}', serving.noctaya.io/memory-shortage: 'for lack of spare memory, long requests run one at a time; a shorter context needs less'}
spec:
  cache: {prewarm: true, replaceStranded: true, size: 6Gi, strategy: NodeLocalPVC}
  commonMetadata:
    annotations: {example.com/owner: Search team}
    labels: {cost-centre: '12', stage: test}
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
status:
  authentication:
    inheritedFrom: models
    secretRef: {key: keys, name: models-keys}
  conditions:
  - {lastTransitionTime: '2026-12-31T19:48:42Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-31T19:47:30Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-31T19:48:42Z', message: 'ScaledObject code is applied; keepWarm does not yield to other workloads, because the operator does not see the Pods of all namespaces', observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  - {lastTransitionTime: '2026-12-31T19:47:30Z', message: 'clients need a key from Secret models-keys, as LLMGateway models says', observedGeneration: 1, reason: GatewayKeys, status: 'True', type: Protected}
  endpointURL: http://code.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: code-7bcf9496dc-kh7xk
    ready: '2026-12-31T19:48:44.322Z'
    replicasWritten: '2026-12-31T19:48:44.322Z'
    requested: '2026-12-31T19:48:44.322Z'
    scheduled: '2026-12-31T19:48:44.322Z'
    started: '2026-12-31T19:48:44.322Z'
  observedGeneration: 1
  phase: Ready
  prewarm: {finishedAt: '2026-12-31T19:47:32Z', node: node-a, startedAt: '2026-12-31T19:47:31Z', state: Complete}
  replicas: 1
  resolvedRuntime: llamacpp-nvidia-a10
  usage:
    acceleratorSeconds: {saved: 73.236, starting: 0.191}
    accelerators: {idle: 1}
    asOf: '2026-12-31T19:48:44.730Z'
    history:
    - {accelerators: 1, from: '2026-12-31T19:48:44.539Z', node: node-a, state: Starting, until: '2026-12-31T19:48:44.730Z'}
    - {accelerators: 1, from: '2026-12-31T19:48:44.730Z', node: node-a, state: Awake}
    replicaSeconds: {saved: 73.236, starting: 0.191}
    replicas: {idle: 1}
    share: 1
    since: '2026-12-31T19:47:31.303Z'
    starts: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: vllm-nvidia-a10, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}', serving.noctaya.io/pod-hash: 533687410ad320b2de0159e5af89617a}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, serving.noctaya.io/per-replica: 'true', serving.noctaya.io/runtime: vllm-nvidia-a10, stage: test, team: search}
      annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --revision=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, --sidecar]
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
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
        args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout, '300', --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority]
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: llamacpp-nvidia-a10, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}', serving.noctaya.io/pod-hash: d363a27a74681b17627eebc00cc6dcf7}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: llamacpp-nvidia-a10, stage: test}
      annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
      initContainers:
      - name: wait-for-prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-4124988585693d89/.noctaya-ready, --source, 'hf://org/b-GGUF', --timeout, 10m]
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
  name: models-llmgateway
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}', serving.noctaya.io/pod-hash: 38d92c3eca03de9679d658998c1b1a7b}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code}
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models, stage: test}
      annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}', serving.noctaya.io/key-files: fa1d5beaba9433cd}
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
        image: noctaya.invalid/noctaya/noctaya-gateway:0.9.0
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, cost-centre: '0471', serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: '', stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}', serving.noctaya.io/pod-hash: d31bef2a7fdc8b85478245d3970ddb1e}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, cost-centre: '0471', serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: '', stage: test}
      annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
    spec:
      volumes:
      - name: demand-auth
        secret: {secretName: models-llmgateway-demand-auth, defaultMode: 288}
      containers:
      - name: scaler
        image: noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.9.0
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-gateway, cost-centre: '0471', serving.noctaya.io/gateway: chat, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: chat, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.176.106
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  clusterIP: 10.96.107.207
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-gateway, cost-centre: '12', serving.noctaya.io/gateway: code, serving.noctaya.io/llmgateway: models, serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.135.210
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: http}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  clusterIP: 10.96.243.108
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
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
  name: models
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.193.66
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
spec:
  ports:
  - {name: grpc, protocol: TCP, port: 9090, targetPort: 9090}
  - {name: http, protocol: TCP, port: 9091, targetPort: 9091}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  clusterIP: 10.96.35.89
  type: ClusterIP
  sessionAffinity: None
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  internalTrafficPolicy: Cluster
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: code-cache
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}', serving.noctaya.io/create-once-hash: f950200a5b4cb984a8b4a0a801201391323df0f0eaef2b21d2a10f7fe54988be}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 6Gi}
  storageClassName: standard
  volumeMode: Filesystem
---
apiVersion: v1
kind: Secret
metadata:
  name: models-keys
  labels: {cost-centre: '0471', stage: test}
data: {keys: c2stZDk5MjRkMzc0ZDkwMjgwNTM3MjZlNjRjOTM3MGI2YWJlNWEwMTdiMzNjYTAyZGNkIG5hbWU9bGFwdG9wCnNrLTQ3NmFjNDA3OWVkZGIwZmEyYjYzOGQwNjlkZWQxYjExNjQ5NTFhM2Q3MjRlZmQxYiBuYW1lPWJhdGNoCg==, keys.deployed: NWI5Nzk1NGIzYzY0YTY1ZWVmYWEyYmM1YTQ0NmJiZjdhN2FlZWFiYTU1ZmI5NTRhNGJhMDdiYTdhZmVkZDdkNgpjZDAxYTg1ODI2NGI0NTRkODM4MTU1YjFkNGI4NDEzMjZmMTNkNzM0MWM0OTNhMTgwNWM4NTNkZGZkNzRmYTUxCg==}
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: models-llmgateway-demand-auth
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {token: ZXZKWlNYc2ZNTE4xV1lwOFlqVC1VTXdFVzVjYlNWWGJ0SjFYYi0wOFNsaw==}
type: Opaque
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}', serving.noctaya.io/create-once-hash: data-d8e0e6f80e98a51da46e5610a407bb1af65bcf26aed883b7b346c9d5d12dc411, serving.noctaya.io/model-source: 'hf://org/a', serving.noctaya.io/pod-hash: 2be26d20008c18ca644eec7a114a9b23, serving.noctaya.io/pulls-hash: e6bd219f7b667b30580521d62ea9f58b}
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
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat-prewarm, cost-centre: '0471', serving.noctaya.io/llmservice: chat, sidecar.istio.io/inject: 'false', stage: test, team: search}
      annotations: {example.com/owner: Search team, linkerd.io/inject: disabled, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
    spec:
      volumes:
      - name: tmp
        emptyDir: {}
      containers:
      - name: prewarm
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}', serving.noctaya.io/create-once-hash: data-99abb6795714df2e39dc83a376fbd0bf90c748008082604e5e9cc38706ca3ffe, serving.noctaya.io/download-nodes: '', serving.noctaya.io/model-source: 'hf://org/b-GGUF', serving.noctaya.io/pod-hash: 63b5c24b425507c11d49f170076cdc91, serving.noctaya.io/pulls-hash: 6c15a1658f775b1839c08e91181a8cc7}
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
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code-prewarm, cost-centre: '12', serving.noctaya.io/llmservice: code, sidecar.istio.io/inject: 'false', stage: test}
      annotations: {example.com/owner: Search team, linkerd.io/inject: disabled, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
    spec:
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: code-cache}
      - name: tmp
        emptyDir: {}
      initContainers:
      - name: reserve
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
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
        image: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.9.0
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
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, cost-centre: '0471', serving.noctaya.io/llmservice: chat, stage: test, team: search}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test", "team": "search"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: chat}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  cooldownPeriod: 3600
  maxReplicaCount: 2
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
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, cost-centre: '12', serving.noctaya.io/llmservice: code, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "12", "stage": "test"}}'}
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
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-10
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {chat.json: '{"name":"chat","namespace":"NAMESPACE","created":"2026-12-31T19:47:20Z","models":["chat"],"aliases":["org/a"],"hosts":["chat","chat.NAMESPACE","chat.NAMESPACE.svc","chat.NAMESPACE.svc.cluster.local","10.96.176.106"],"backendUrl":"http://chat-backend.NAMESPACE.svc:80","maxQueue":"2048","activationTimeout":"22m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","enginePriorities":"vllm","backendEndpoints":"dns://chat-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/chat.failure","prewarmingFile":"/var/run/noctaya/services/chat.prewarming","leavingReplicasFile":"/var/run/noctaya/services/chat.leaving","runningReplicasFile":"/var/run/noctaya/services/chat.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"vllm\",\"format\":\"safetensors\",\"architecture\":\"SomeForCausalLM\",\"parameterSize\":\"8.2B\",\"quantization\":\"BF16\",\"digest\":\"fc6e85c7a3ff9dcc2960c7d53172f630aa190e1b06f08152ef9644fe0f6042fd\",\"size\":16381470720,\"memory\":24048658432,\"deviceMemory\":24048658432,\"context\":33792,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/a\"],\"sleepAfter\":3600,\"ignoresClientPriorities\":true}"}', chat.keys: models-keys/keys, chat.running: 239.255.0.7, services-10.revision: 3b68c20ca59fab61}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-8
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, cost-centre: '0471', serving.noctaya.io/llmgateway: models, stage: test}
  annotations: {example.com/owner: Search team, serving.noctaya.io/common-metadata: '{"annotations": {"example.com/owner": "Search team"}, "labels": {"cost-centre": "0471", "stage": "test"}}'}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
  - {apiVersion: apps/v1, kind: Deployment, name: models-llmgateway}
data: {code.json: '{"name":"code","namespace":"NAMESPACE","created":"2026-12-31T19:47:20Z","models":["code"],"aliases":["org/b-GGUF"],"hosts":["code","code.NAMESPACE","code.NAMESPACE.svc","code.NAMESPACE.svc.cluster.local","10.96.135.210"],"backendUrl":"http://code-backend.NAMESPACE.svc:80","maxQueue":"1024","activationTimeout":"20m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","stallTimeout":"10m0s","tasks":"generate","engineRoom":"1","backendEndpoints":"dns://code-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/code.failure","prewarmingFile":"/var/run/noctaya/services/code.prewarming","leavingReplicasFile":"/var/run/noctaya/services/code.leaving","runningReplicasFile":"/var/run/noctaya/services/code.running","clientApiKeyFile":"/var/run/noctaya/keys/models-keys/keys","modelDescription":"{\"engine\":\"llamacpp\",\"format\":\"gguf\",\"architecture\":\"qwen3\",\"quantization\":\"Q4_K_M\",\"digest\":\"2add5fc5bab26db8d5c56a5a9eb151446ed9a39a1b97e9ba28be63fc0800141d\",\"size\":5368709120,\"memory\":12121538560,\"deviceMemory\":12121538560,\"context\":40960,\"embeddingLength\":4096,\"capabilities\":[\"completion\",\"tools\"],\"sourceNames\":[\"org/b-GGUF\"],\"sleepAfter\":3600}"}', code.keys: models-keys/keys, code.running: 239.255.0.9, services-8.revision: 6c08b1ad690eefa3}
