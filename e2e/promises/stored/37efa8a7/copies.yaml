# The service `chat` of deployed.yaml, and the cluster that the operator of commit 37efa8a7 left in its simulation.
# The model answered on gpu-1, got a copy of its cache on gpu-2, gave only errors there, and was replaced. It is awake.
# Left out: Events, and the objects' resource versions.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  uid: uid-w1
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: local
  annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
provisioner: topolvm.io
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: Node
metadata:
  uid: uid-w5
  creationTimestamp: '2026-11-29T08:00:00Z'
  name: gpu-1
  labels: {nvidia.com/gpu.product: NVIDIA-A10, nvidia.com/gpu.present: 'true', kubernetes.io/hostname: gpu-1, kubernetes.io/os: linux}
spec:
  taints: []
status:
  allocatable: {cpu: '8', memory: 64Gi, pods: '110', ephemeral-storage: 500Gi, nvidia.com/gpu: '1'}
  capacity: {cpu: '8', memory: 64Gi, pods: '110', ephemeral-storage: 500Gi, nvidia.com/gpu: '1'}
  conditions:
  - {type: Ready, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
---
apiVersion: v1
kind: Node
metadata:
  uid: uid-w6
  creationTimestamp: '2026-11-29T08:00:00Z'
  name: system
  labels: {kubernetes.io/hostname: system, kubernetes.io/os: linux}
spec:
  taints: []
status:
  allocatable: {cpu: '8', memory: 8Gi, pods: '110', ephemeral-storage: 500Gi}
  capacity: {cpu: '8', memory: 8Gi, pods: '110', ephemeral-storage: 500Gi}
  conditions:
  - {type: Ready, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
---
apiVersion: v1
kind: Node
metadata:
  uid: uid-w23
  creationTimestamp: '2026-11-30T09:20:26Z'
  name: gpu-2
  labels: {nvidia.com/gpu.product: NVIDIA-L4, nvidia.com/gpu.present: 'true', kubernetes.io/hostname: gpu-2, kubernetes.io/os: linux}
spec:
  taints: []
status:
  allocatable: {cpu: '8', memory: 64Gi, pods: '110', ephemeral-storage: 500Gi, nvidia.com/gpu: '1'}
  capacity: {cpu: '8', memory: 64Gi, pods: '110', ephemeral-storage: 500Gi, nvidia.com/gpu: '1'}
  conditions:
  - {type: Ready, status: 'True', lastTransitionTime: '2026-11-30T09:20:26Z'}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  labels: {serving.noctaya.io/deployed-selector: fdc712fa78660c8f, app.kubernetes.io/created-by: noctaya-deploy}
  managedFields:
  - manager: user
    operation: Update
    apiVersion: serving.noctaya.io/v1alpha1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/created-by: {}
          f:serving.noctaya.io/deployed-selector: {}
      f:spec:
        f:accelerator:
          f:nodeSelectorIn:
            f:nvidia.com/gpu.product: {}
          f:resourceName: {}
        f:container:
          f:args: {}
          f:image: {}
          f:port:
            f:containerPort: {}
        f:family: {}
        f:health:
          f:liveness:
            f:failureThreshold: {}
            f:httpGet:
              f:path: {}
              f:port: {}
            f:terminationGracePeriodSeconds: {}
            f:timeoutSeconds: {}
          f:readiness:
            f:httpGet:
              f:path: {}
              f:port: {}
            f:timeoutSeconds: {}
          f:startup:
            f:failureThreshold: {}
            f:httpGet:
              f:path: {}
              f:port: {}
            f:periodSeconds: {}
        f:lifecycle:
          f:preStopDrain: {}
        f:priority: {}
        f:vendor: {}
  - manager: unknown
    operation: Update
    apiVersion: serving.noctaya.io/v1alpha1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        f:conditions:
          k:{"type":"Usable"}:
            .: {}
            f:lastTransitionTime: {}
            f:message: {}
            f:observedGeneration: {}
            f:reason: {}
            f:status: {}
            f:type: {}
        f:observedGeneration: {}
        f:services: {}
    subresource: status
  uid: f728b4fa-4248-5e3a-0a5d-2f346baa9455
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 1
  name: vllm-nvidia-gpu-766f1b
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
status:
  observedGeneration: 1
  services: 1
  conditions:
  - {type: Usable, status: 'True', reason: Valid, message: services can be served by this runtime, lastTransitionTime: '2026-11-30T08:00:00Z',
    observedGeneration: 1}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  managedFields:
  - manager: user
    operation: Update
    apiVersion: serving.noctaya.io/v1alpha1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:spec:
        f:cache:
          f:kernels: {}
          f:maxCopies: {}
          f:prewarm: {}
          f:readAhead: {}
          f:replaceStranded: {}
          f:size: {}
        f:endpoint:
          f:maxQueue: {}
          f:stallTimeout: {}
        f:model:
          f:source:
            f:uri: {}
          f:task: {}
        f:resources:
          f:accelerators: {}
          f:cpu: {}
          f:memory: {}
        f:runtime:
          f:argsOverride: {}
          f:name: {}
        f:scaling:
          f:activationTimeout: {}
          f:drainTimeout: {}
          f:keepWarm: {}
          f:max: {}
          f:min: {}
          f:scaleDownStabilization: {}
        f:updatePolicy: {}
  - manager: unknown
    operation: Update
    apiVersion: serving.noctaya.io/v1alpha1
    time: '2026-11-30T09:24:19Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        f:cache:
          f:copies: {}
        f:conditions:
          k:{"type":"AutoscalingReady"}:
            .: {}
            f:lastTransitionTime: {}
            f:message: {}
            f:observedGeneration: {}
            f:reason: {}
            f:status: {}
            f:type: {}
          k:{"type":"Degraded"}:
            .: {}
            f:lastTransitionTime: {}
            f:message: {}
            f:observedGeneration: {}
            f:reason: {}
            f:status: {}
            f:type: {}
          k:{"type":"Protected"}:
            .: {}
            f:lastTransitionTime: {}
            f:message: {}
            f:observedGeneration: {}
            f:reason: {}
            f:status: {}
            f:type: {}
          k:{"type":"Ready"}:
            .: {}
            f:lastTransitionTime: {}
            f:message: {}
            f:observedGeneration: {}
            f:reason: {}
            f:status: {}
            f:type: {}
        f:endpointURL: {}
        f:lastActivation:
          f:durations:
            f:autoscaling: {}
            f:demand: {}
            f:firstByte: {}
            f:load: {}
            f:scheduling: {}
            f:start: {}
            f:total: {}
            f:weights: {}
          f:firstByte: {}
          f:id: {}
          f:kedaTold: {}
          f:outcome: {}
          f:pod: {}
          f:ready: {}
          f:replicasWritten: {}
          f:requested: {}
          f:scheduled: {}
          f:started: {}
          f:weightsPresent: {}
        f:model:
          f:revision: {}
          f:uri: {}
        f:observedGeneration: {}
        f:phase: {}
        f:prewarm:
          f:bytesDone: {}
          f:bytesTotal: {}
          f:finishedAt: {}
          f:node: {}
          f:revision: {}
          f:startedAt: {}
          f:state: {}
        f:recentActivations: {}
        f:repair:
          f:message: {}
          f:replaced:
            f:count: {}
            f:message: {}
            f:node: {}
            f:pod: {}
            f:reason: {}
            f:time: {}
          f:revision: {}
          f:since: {}
          f:state: {}
          f:steps: {}
          f:weights: {}
        f:replicas: {}
        f:resolvedRuntime: {}
        f:update:
          f:attempt: {}
          f:lastGood:
            f:image: {}
            f:inputs: {}
            f:revision: {}
            f:runtime: {}
            f:servedAt: {}
            f:source: {}
          f:message: {}
          f:revision: {}
          f:since: {}
          f:state: {}
        f:usage:
          f:acceleratorSeconds:
            f:idle: {}
            f:saved: {}
            f:serving: {}
            f:starting: {}
          f:accelerators:
            f:idle: {}
          f:asOf: {}
          f:gateways: {}
          f:history: {}
          f:replicaSeconds:
            f:idle: {}
            f:saved: {}
            f:serving: {}
            f:starting: {}
          f:replicas:
            f:idle: {}
          f:share: {}
          f:since: {}
          f:starts: {}
          f:traffic:
            f:gateways: {}
            f:since: {}
            f:total:
              f:answersWithoutUsage: {}
              f:estimatedInputTokens: {}
              f:estimatedOutputTokens: {}
              f:longestWaitSeconds: {}
              f:requests: {}
              f:waitSeconds: {}
              f:waited: {}
          f:waitSeconds: {}
          f:waits: {}
    subresource: status
  uid: eb1167b3-67a9-c378-7c65-c1e582e2e662
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 1
  name: chat
  namespace: team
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
status:
  observedGeneration: 1
  phase: Ready
  resolvedRuntime: vllm-nvidia-gpu-766f1b
  replicas: 1
  endpointURL: http://chat.team.svc/v1
  conditions:
  - {type: Ready, status: 'True', reason: Available, message: 1 replica is ready, lastTransitionTime: '2026-11-30T09:23:52Z',
    observedGeneration: 1}
  - {type: Degraded, status: 'False', reason: Healthy, message: nothing is wrong, lastTransitionTime: '2026-11-30T09:23:52Z',
    observedGeneration: 1}
  - {type: AutoscalingReady, status: 'True', reason: ScaledObjectApplied, message: ScaledObject chat is applied,
    lastTransitionTime: '2026-11-30T08:00:02Z', observedGeneration: 1}
  - {type: Protected, status: 'False', reason: NoKeys, message: clients need no API key, lastTransitionTime: '2026-11-30T08:00:00Z',
    observedGeneration: 1}
  model: {uri: 'hf://org/a', revision: c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00}
  prewarm: {state: Complete, startedAt: '2026-11-30T08:00:00Z', finishedAt: '2026-11-30T08:01:01Z', bytesDone: 10737418240,
    bytesTotal: 10737418240, revision: c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00, node: gpu-1}
  cache:
    copies:
    - {claim: chat-cache, state: Complete, node: gpu-1, lastUsed: '2026-11-30T09:22:35Z'}
    - {claim: chat-cache-2, state: Complete, mounted: true, node: gpu-2}
  repair:
    state: Repaired
    steps: [Pod]
    since: '2026-11-30T09:24:19Z'
    message: the engine has started after its Pod was replaced
    revision: 5168445e07
    weights: f1367ea360
    replaced: {pod: chat-1861b374a6-00008, time: '2026-11-30T09:23:52Z', reason: RequestsFailing, message: the engine
        in Pod chat-1861b374a6-00008 was replaced because it answered a test request with status 500, count: 1,
      node: gpu-2}
  update:
    state: Verified
    revision: 5168445e07
    attempt: cb3e97b70c
    since: '2026-11-30T08:03:45Z'
    message: this revision has served
    lastGood: {revision: 5168445e07, source: 'hf://org/a', runtime: vllm-nvidia-gpu-766f1b, image: 'vllm/vllm-openai:v0.35.0',
      servedAt: '2026-11-30T08:03:45Z', inputs: eJyVVG1LIzEQ/iuSz013V2uVfisKUlCv0MMvhxwxme4Gs0nIS2tP+t9vJtv2FA68+9Jm3p+ZZ2bfmbY+p8hm76x3Cgw9ostBAr1y0GzGuvWsqlxoK8H2I5ZEfEVlCxaCSEAqBVEG7ZN2Fi1sxERo47cNhKAV5vnBOO/FGy8FuAFLHjk5/OMcrHgxwEnmyTnDZec0VifbIAtjuBchQkBlB6GHWKxRdqCy0bbl3hktd6j1Qbug0449j1iAoZHSnJASDAF2AeVmxKTPiHWCMT30LuxQOL+409SOFJi5DCJRhy3ZHhH7vUMsy6cbjIn6F1BEgxFUFbYi9GyWQoYRe4VgwcSjGECoeYc/fxTeCAkrzG4VnNQ4ohvnNeE9RxQh26R7eBQ9VdoY03O70UoL3vrMr6bTdfPCTm4Edy16bXYHZzRtwCoXUB7iPo5nxmkEziahkUYK1r1oj4WqUs155EbPNvX44nJcH1glNt/fz8YPxOV4KVJ3tt8PdEDYgDqQbAn1qHiuUI+EjqmRo693IeHjuq5rYqqIiMEOvXYpefYB3rKYyXmPc/nAJMUcWT7MaWh1LF1f4Zgwi0U8KwyQ6L+wpconl7EPTmWZqLHHp8XtYs7nDXV7EO4n7JnKIoEmdUNFoRBWLHtFWO+goPeC7Kw6eB7bGtqhw0GaXE4rwMYULWGNSqORpa9y/Twd2z8kHeEeaJMDfO9wNp0zuGBTdMTD0VbQjd4F3L4l4C6oUxxtXEwipOz/sy3/OVHzt/rN9cCd0WuQO2nKuuLVrJLztwFJHm5gvx9Q9IiBXTbT68nkEuorrKl0CzENHxckrtf0lvV6DVDXX/0ftmCINk6ouDJuS5eyFiZCyYgfGLpE8oA3mSNdIQkx47rF6MKDjvHoIY0Gm2j5yz1Um6aSnUgV5TFAI4601jQHUHOjX+FUCo/MpgXdGlGO7W6FTvHe2fbkki2u5MuxligOcxu3dKfFZf8bb8zp9g==}
  lastActivation:
    id: afa8b453932e32bea90b96f09d6dba6c
    outcome: Succeeded
    pod: chat-1861b374a6-00008
    requested: '2026-11-30T09:20:26.650Z'
    kedaTold: '2026-11-30T09:20:26.650Z'
    replicasWritten: '2026-11-30T09:20:26.700Z'
    scheduled: '2026-11-30T09:22:35Z'
    weightsPresent: '2026-11-30T09:22:36Z'
    started: '2026-11-30T09:22:36Z'
    ready: '2026-11-30T09:23:00Z'
    firstByte: '2026-11-30T09:23:02.149Z'
    durations: {demand: 0s, autoscaling: 50ms, scheduling: 2m8.3s, weights: 1s, start: 0s, load: 24s, firstByte: 2.149s,
      total: 2m33.35s}
  recentActivations:
  - id: cbd488a85b8cc3a83c7adc5b13316ead
    outcome: Succeeded
    pod: chat-a67c01a540-00004
    requested: '2026-11-30T08:03:20.000Z'
    kedaTold: '2026-11-30T08:03:20.000Z'
    replicasWritten: '2026-11-30T08:03:20.050Z'
    scheduled: '2026-11-30T08:03:20.050Z'
    weightsPresent: '2026-11-30T08:03:21Z'
    started: '2026-11-30T08:03:21Z'
    ready: '2026-11-30T08:03:45Z'
    firstByte: '2026-11-30T08:03:46.650Z'
    ended: '2026-11-30T09:12:05.400Z'
    durations: {demand: 0s, autoscaling: 50ms, scheduling: 0s, weights: 950ms, start: 0s, load: 24s, firstByte: 1.65s,
      total: 25s}
  usage:
    since: '2026-11-30T08:00:00.000Z'
    asOf: '2026-11-30T09:25:19.849Z'
    acceleratorSeconds: {starting: 75.23, serving: 10.0, idle: 4206.81, saved: 827.809}
    accelerators: {idle: 1.0}
    replicaSeconds: {starting: 75.23, serving: 10.0, idle: 4206.81, saved: 827.809}
    replicas: {idle: 1.0}
    share: 1.0
    starts: 2
    waits: 3
    waitSeconds: 112.46
    history:
    - {from: '2026-11-30T08:03:20.150Z', until: '2026-11-30T08:03:45.200Z', state: Starting, node: gpu-1, accelerators: 1.0}
    - {from: '2026-11-30T08:03:45.200Z', until: '2026-11-30T09:12:08.000Z', state: Awake, node: gpu-1, accelerators: 1.0}
    - {from: '2026-11-30T09:20:44.699Z', until: '2026-11-30T09:22:35.609Z', state: Waiting}
    - {from: '2026-11-30T09:22:35.609Z', until: '2026-11-30T09:23:00.699Z', state: Starting, node: gpu-2, accelerators: 1.0}
    - {from: '2026-11-30T09:22:35.649Z', until: '2026-11-30T09:22:35.699Z', state: Waiting}
    - {from: '2026-11-30T09:23:00.699Z', until: '2026-11-30T09:23:54.459Z', state: Awake, node: gpu-2, accelerators: 1.0}
    - {from: '2026-11-30T09:23:53.009Z', until: '2026-11-30T09:23:54.509Z', state: Waiting}
    - {from: '2026-11-30T09:23:54.509Z', until: '2026-11-30T09:24:19.599Z', state: Starting, node: gpu-2, accelerators: 1.0}
    - {from: '2026-11-30T09:24:19.599Z', state: Awake, node: gpu-2, accelerators: 1.0}
    gateways:
    - {id: d13675bc67bb, busySeconds: 10.0}
    traffic:
      since: '2026-11-30T08:00:01Z'
      total: {requests: 15, estimatedInputTokens: 220, estimatedOutputTokens: 726, answersWithoutUsage: 11, waited: 8,
        waitSeconds: 267.15, longestWaitSeconds: 154.5}
      gateways:
      - id: d13675bc67bb
        counted: {requests: 15, estimatedInputTokens: 220, estimatedOutputTokens: 726, answersWithoutUsage: 11,
          waited: 8, waitSeconds: 267.15, longestWaitSeconds: 154.5}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: chat-cache
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6,
    volume.kubernetes.io/selected-node: gpu-1}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Update
    apiVersion: v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/create-once-hash: {}
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:accessModes: {}
        f:resources:
          f:requests:
            f:storage: {}
  uid: 8d723104-f773-83c1-3458-a748e9bb17bc
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 1
  finalizers: [kubernetes.io/pvc-protection]
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  volumeMode: Filesystem
  storageClassName: local
  volumeName: pvc-8d723104-f773-83c1-3458-a748e9bb17bc
status:
  phase: Bound
  capacity: {storage: 21Gi}
  accessModes: [ReadWriteOnce]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: chat-cache-2
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: dc3e13a0d8eebc46571786b38c6940deeff1344ab478c886b3cb6457f18e84e6,
    volume.kubernetes.io/selected-node: gpu-2}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Update
    apiVersion: v1
    time: '2026-11-30T09:21:34Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/create-once-hash: {}
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:accessModes: {}
        f:resources:
          f:requests:
            f:storage: {}
  uid: 552f233a-8c25-166a-1ff3-9849b4e1357d
  creationTimestamp: '2026-11-30T09:21:34Z'
  generation: 1
  finalizers: [kubernetes.io/pvc-protection]
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 21Gi}
  volumeMode: Filesystem
  storageClassName: local
  volumeName: pvc-552f233a-8c25-166a-1ff3-9849b4e1357d
status:
  phase: Bound
  capacity: {storage: 21Gi}
  accessModes: [ReadWriteOnce]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  annotations: {serving.noctaya.io/create-once-hash: data-9233e2ea4debecdd41915775b46152c474ed943708429647038776eb45a46fcd,
    serving.noctaya.io/model-source: 'hf://org/a', serving.noctaya.io/download-nodes: gpu-1, serving.noctaya.io/pod-hash: f225a02cbdff8e5dd1229af80bbff6c4,
    serving.noctaya.io/pulls-hash: 724e62830beb4d272c4cf4677f2131b4}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Update
    apiVersion: batch/v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/create-once-hash: {}
          f:serving.noctaya.io/download-nodes: {}
          f:serving.noctaya.io/model-source: {}
          f:serving.noctaya.io/pod-hash: {}
          f:serving.noctaya.io/pulls-hash: {}
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:activeDeadlineSeconds: {}
        f:backoffLimit: {}
        f:template:
          f:metadata:
            f:annotations:
              f:linkerd.io/inject: {}
            f:labels:
              f:app.kubernetes.io/managed-by: {}
              f:app.kubernetes.io/name: {}
              f:serving.noctaya.io/llmservice: {}
              f:sidecar.istio.io/inject: {}
          f:spec:
            f:affinity:
              f:nodeAffinity:
                f:requiredDuringSchedulingIgnoredDuringExecution:
                  f:nodeSelectorTerms: {}
              f:podAffinity:
                f:requiredDuringSchedulingIgnoredDuringExecution: {}
            f:automountServiceAccountToken: {}
            f:containers:
              k:{"name":"prewarm"}:
                .: {}
                f:args: {}
                f:command: {}
                f:env: {}
                f:image: {}
                f:livenessProbe:
                  f:failureThreshold: {}
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:initialDelaySeconds: {}
                  f:periodSeconds: {}
                  f:timeoutSeconds: {}
                f:name: {}
                f:ports:
                  k:{"containerPort":8080}:
                    .: {}
                    f:containerPort: {}
                    f:name: {}
                    f:protocol: {}
                f:resources:
                  f:limits:
                    f:cpu: {}
                    f:memory: {}
                  f:requests:
                    f:cpu: {}
                    f:memory: {}
                f:securityContext:
                  f:allowPrivilegeEscalation: {}
                  f:capabilities:
                    f:drop: {}
                  f:readOnlyRootFilesystem: {}
                f:volumeMounts:
                  k:{"mountPath":"/cache"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
                  k:{"mountPath":"/tmp"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
            f:enableServiceLinks: {}
            f:restartPolicy: {}
            f:securityContext:
              f:fsGroup: {}
              f:fsGroupChangePolicy: {}
              f:runAsGroup: {}
              f:runAsNonRoot: {}
              f:runAsUser: {}
              f:seccompProfile:
                f:type: {}
            f:tolerations: {}
            f:volumes:
              k:{"name":"model-cache"}:
                .: {}
                f:name: {}
                f:persistentVolumeClaim:
                  f:claimName: {}
              k:{"name":"tmp"}:
                .: {}
                f:emptyDir: {}
                f:name: {}
  uid: 85776e9a-dd84-f39e-7154-5a137a1d5006
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 1
spec:
  backoffLimit: 4
  activeDeadlineSeconds: 43800
  template:
    metadata:
      labels: {app.kubernetes.io/name: chat-prewarm, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
        sidecar.istio.io/inject: 'false', batch.kubernetes.io/controller-uid: 85776e9a-dd84-f39e-7154-5a137a1d5006,
        batch.kubernetes.io/job-name: chat-prewarm}
      annotations: {linkerd.io/inject: disabled}
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: nvidia.com/gpu.product
                operator: In
                values: [NVIDIA-A10, NVIDIA-L4]
              matchFields:
              - key: metadata.name
                operator: In
                values: [gpu-1]
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
              matchExpressions:
              - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
            topologyKey: kubernetes.io/hostname
      tolerations:
      - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
      containers:
      - name: prewarm
        image: example.com/prewarm:1
        command: [noctaya-prewarm]
        args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready]
        env: []
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        resources:
          requests: {cpu: 100m, memory: 128Mi}
          limits: {cpu: '2', memory: 1Gi}
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 6
          successThreshold: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - {name: model-cache, mountPath: /cache}
        - {name: tmp, mountPath: /tmp}
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      volumes:
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache}
      - name: tmp
        emptyDir: {}
      dnsPolicy: ClusterFirst
      schedulerName: default-scheduler
      terminationGracePeriodSeconds: 30
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  selector:
    matchLabels: {batch.kubernetes.io/controller-uid: 85776e9a-dd84-f39e-7154-5a137a1d5006}
  suspend: false
status:
  startTime: '2026-11-30T08:00:00Z'
  conditions:
  - {type: Complete, status: 'True', lastTransitionTime: '2026-11-30T08:01:01Z'}
  succeeded: 1
  completionTime: '2026-11-30T08:01:01Z'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
    serving.noctaya.io/runtime: vllm-nvidia-gpu-766f1b}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  annotations: {serving.noctaya.io/pod-hash: bb6004d2445bf2978cc6849ac9d5fd65}
  managedFields:
  - manager: noctaya-operator-create
    operation: Update
    apiVersion: apps/v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:spec:
        f:replicas: {}
  - manager: noctaya-operator
    operation: Apply
    apiVersion: apps/v1
    time: '2026-11-30T09:22:35Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/pod-hash: {}
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
          f:serving.noctaya.io/runtime: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:progressDeadlineSeconds: {}
        f:selector:
          f:matchLabels:
            f:app.kubernetes.io/managed-by: {}
            f:app.kubernetes.io/name: {}
            f:serving.noctaya.io/llmservice: {}
        f:strategy:
          f:rollingUpdate:
            f:maxSurge: {}
            f:maxUnavailable: {}
          f:type: {}
        f:template:
          f:metadata:
            f:annotations:
              f:serving.noctaya.io/revision: {}
            f:labels:
              f:app.kubernetes.io/managed-by: {}
              f:app.kubernetes.io/name: {}
              f:serving.noctaya.io/cache-copy: {}
              f:serving.noctaya.io/llmservice: {}
              f:serving.noctaya.io/runtime: {}
          f:spec:
            f:affinity:
              f:nodeAffinity:
                f:requiredDuringSchedulingIgnoredDuringExecution:
                  f:nodeSelectorTerms: {}
            f:automountServiceAccountToken: {}
            f:containers:
              k:{"name":"serving"}:
                .: {}
                f:args: {}
                f:env:
                  k:{"name":"CUDA_CACHE_PATH"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"FLASHINFER_WORKSPACE_BASE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"HF_HOME"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"HF_HUB_OFFLINE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"HF_MODULES_CACHE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"MODELSCOPE_CACHE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"PYTHONPYCACHEPREFIX"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"TORCHINDUCTOR_CACHE_DIR"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"TRANSFORMERS_OFFLINE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"TRITON_CACHE_DIR"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"VLLM_CACHE_ROOT"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"VLLM_ENGINE_READY_TIMEOUT_S"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                f:image: {}
                f:lifecycle:
                  f:postStart:
                    f:exec:
                      f:command: {}
                  f:preStop:
                    f:sleep:
                      f:seconds: {}
                f:livenessProbe:
                  f:failureThreshold: {}
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:terminationGracePeriodSeconds: {}
                  f:timeoutSeconds: {}
                f:name: {}
                f:ports:
                  k:{"containerPort":8000}:
                    .: {}
                    f:containerPort: {}
                    f:name: {}
                    f:protocol: {}
                f:readinessProbe:
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:timeoutSeconds: {}
                f:resources:
                  f:limits:
                    f:memory: {}
                    f:nvidia.com/gpu: {}
                  f:requests:
                    f:cpu: {}
                    f:memory: {}
                f:securityContext:
                  f:allowPrivilegeEscalation: {}
                f:startupProbe:
                  f:failureThreshold: {}
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:periodSeconds: {}
                f:volumeMounts:
                  k:{"mountPath":"/cache"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
                  k:{"mountPath":"/dev/shm"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
            f:enableServiceLinks: {}
            f:initContainers:
              k:{"name":"wait-for-prewarm"}:
                .: {}
                f:args: {}
                f:command: {}
                f:image: {}
                f:name: {}
                f:resources:
                  f:limits:
                    f:cpu: {}
                    f:memory: {}
                  f:requests:
                    f:cpu: {}
                    f:memory: {}
                f:securityContext:
                  f:allowPrivilegeEscalation: {}
                  f:capabilities:
                    f:drop: {}
                  f:readOnlyRootFilesystem: {}
                  f:runAsGroup: {}
                  f:runAsNonRoot: {}
                  f:runAsUser: {}
                f:volumeMounts:
                  k:{"mountPath":"/cache"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
                    f:readOnly: {}
            f:securityContext:
              f:seccompProfile:
                f:type: {}
            f:terminationGracePeriodSeconds: {}
            f:volumes:
              k:{"name":"dshm"}:
                .: {}
                f:emptyDir:
                  f:medium: {}
                f:name: {}
              k:{"name":"model-cache"}:
                .: {}
                f:name: {}
                f:persistentVolumeClaim:
                  f:claimName: {}
  uid: eb2083e6-ce16-4dba-0ff1-8e0242af9fc3
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 7
  name: chat
  namespace: team
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  progressDeadlineSeconds: 2400
  template:
    metadata:
      labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
        serving.noctaya.io/runtime: vllm-nvidia-gpu-766f1b, serving.noctaya.io/cache-copy: '2'}
      annotations: {serving.noctaya.io/revision: 5168445e07}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: nvidia.com/gpu.product
                operator: In
                values: [NVIDIA-A10, NVIDIA-L4]
      initContainers:
      - name: wait-for-prewarm
        image: example.com/prewarm:1
        command: [noctaya-prewarm]
        args: [wait, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --source, 'hf://org/a', --timeout,
          2s]
        resources:
          requests: {cpu: 10m, memory: 48Mi}
          limits: {cpu: '1', memory: 128Mi}
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532
          runAsGroup: 65532
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - {name: model-cache, mountPath: /cache, readOnly: true}
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      containers:
      - name: serving
        image: vllm/vllm-openai:v0.35.0
        args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout,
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
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        resources:
          requests: {cpu: '4', memory: 23Gi}
          limits: {memory: 23Gi, nvidia.com/gpu: '1'}
        readinessProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          timeoutSeconds: 10
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        startupProbe:
          httpGet: {path: /health, port: http, scheme: HTTP}
          periodSeconds: 1
          failureThreshold: 1800
          timeoutSeconds: 1
          successThreshold: 1
        livenessProbe:
          httpGet: {path: /health_generate, port: http, scheme: HTTP}
          timeoutSeconds: 10
          failureThreshold: 6
          terminationGracePeriodSeconds: 2
          periodSeconds: 10
          successThreshold: 1
        lifecycle:
          preStop:
            sleep: {seconds: 2}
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
        securityContext: {allowPrivilegeEscalation: false}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        - {name: model-cache, mountPath: /cache}
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      terminationGracePeriodSeconds: 304
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      - name: model-cache
        persistentVolumeClaim: {claimName: chat-cache-2}
      restartPolicy: Always
      dnsPolicy: ClusterFirst
      schedulerName: default-scheduler
  replicas: 1
  revisionHistoryLimit: 10
status:
  observedGeneration: 7
  conditions:
  - {type: Progressing, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z', reason: NewReplicaSetAvailable,
    message: ReplicaSet "chat-1861b374a6" has successfully progressed.}
  replicas: 1
  updatedReplicas: 1
  readyReplicas: 1
  availableReplicas: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat-gateway
  namespace: team
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  annotations: {serving.noctaya.io/pod-hash: 0059588ddc47740c91e075a082be18cd}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: apps/v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/pod-hash: {}
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/gateway: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:replicas: {}
        f:selector:
          f:matchLabels:
            f:app.kubernetes.io/managed-by: {}
            f:app.kubernetes.io/name: {}
            f:serving.noctaya.io/gateway: {}
        f:strategy:
          f:rollingUpdate:
            f:maxSurge: {}
            f:maxUnavailable: {}
          f:type: {}
        f:template:
          f:metadata:
            f:labels:
              f:app.kubernetes.io/managed-by: {}
              f:app.kubernetes.io/name: {}
              f:serving.noctaya.io/gateway: {}
          f:spec:
            f:affinity:
              f:nodeAffinity:
                f:preferredDuringSchedulingIgnoredDuringExecution: {}
            f:automountServiceAccountToken: {}
            f:containers:
              k:{"name":"gateway"}:
                .: {}
                f:env:
                  k:{"name":"NOCTAYA_ACTIVATION_FAILURE_FILE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_ACTIVATION_TIMEOUT"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_BACKEND_ENDPOINTS"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_BACKEND_URL"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_BACKLOG_TIMEOUT"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_COLDSTART_MODE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_DRAIN_TIMEOUT"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_ENGINE_FILE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_ENGINE_PRIORITIES"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_HEALTH_PATH"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_HEARTBEAT_INTERVAL"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_LEAVING_REPLICAS_FILE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_LISTEN_ADDR"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_MAX_QUEUE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_MODEL_DESCRIPTION"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_PREWARMING_FILE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_RUNNING_REPLICAS_FILE"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_SCALER_LISTEN_ADDR"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_SERVICE_NAME"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_STALL_TIMEOUT"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                  k:{"name":"NOCTAYA_TASKS"}:
                    .: {}
                    f:name: {}
                    f:value: {}
                f:image: {}
                f:livenessProbe:
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:timeoutSeconds: {}
                f:name: {}
                f:ports:
                  k:{"containerPort":8080}:
                    .: {}
                    f:containerPort: {}
                    f:name: {}
                    f:protocol: {}
                  k:{"containerPort":9090}:
                    .: {}
                    f:containerPort: {}
                    f:name: {}
                    f:protocol: {}
                f:readinessProbe:
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:periodSeconds: {}
                  f:timeoutSeconds: {}
                f:resources:
                  f:limits:
                    f:cpu: {}
                    f:memory: {}
                  f:requests:
                    f:cpu: {}
                    f:memory: {}
                f:securityContext:
                  f:allowPrivilegeEscalation: {}
                  f:capabilities:
                    f:drop: {}
                  f:readOnlyRootFilesystem: {}
                f:startupProbe:
                  f:failureThreshold: {}
                  f:httpGet:
                    f:path: {}
                    f:port: {}
                  f:periodSeconds: {}
                  f:timeoutSeconds: {}
                f:terminationMessagePolicy: {}
                f:volumeMounts:
                  k:{"mountPath":"/var/run/noctaya/activation"}:
                    .: {}
                    f:mountPath: {}
                    f:name: {}
                    f:readOnly: {}
            f:enableServiceLinks: {}
            f:securityContext:
              f:fsGroup: {}
              f:runAsGroup: {}
              f:runAsNonRoot: {}
              f:runAsUser: {}
              f:seccompProfile:
                f:type: {}
            f:terminationGracePeriodSeconds: {}
            f:tolerations: {}
            f:volumes:
              k:{"name":"activation-failure"}:
                .: {}
                f:downwardAPI:
                  f:items: {}
                f:name: {}
  uid: a0116be5-ab0c-1681-c8f8-e3d0d3290a4c
  creationTimestamp: '2026-11-30T08:00:00Z'
  generation: 1
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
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
      containers:
      - name: gateway
        image: example.com/gateway:1
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - {name: NOCTAYA_BACKEND_URL, value: 'http://chat-backend.team.svc:80'}
        - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
        - {name: NOCTAYA_MAX_QUEUE, value: '1024'}
        - {name: NOCTAYA_SCALER_LISTEN_ADDR, value: ':9090'}
        - {name: NOCTAYA_ACTIVATION_TIMEOUT, value: 22m0s}
        - {name: NOCTAYA_COLDSTART_MODE, value: keepalive}
        - {name: NOCTAYA_HEARTBEAT_INTERVAL, value: 10s}
        - {name: NOCTAYA_STALL_TIMEOUT, value: 10m0s}
        - {name: NOCTAYA_TASKS, value: generate}
        - {name: NOCTAYA_ENGINE_PRIORITIES, value: vllm}
        - {name: NOCTAYA_MODEL_DESCRIPTION, value: '{"flagged":["tools"]}'}
        - {name: NOCTAYA_SERVICE_NAME, value: chat}
        - {name: NOCTAYA_BACKEND_ENDPOINTS, value: 'dns://chat-pods.team.svc:8000'}
        - {name: NOCTAYA_HEALTH_PATH, value: /health}
        - {name: NOCTAYA_BACKLOG_TIMEOUT, value: 1920s}
        - {name: NOCTAYA_DRAIN_TIMEOUT, value: 5m0s}
        - {name: NOCTAYA_ACTIVATION_FAILURE_FILE, value: /var/run/noctaya/activation/failure}
        - {name: NOCTAYA_PREWARMING_FILE, value: /var/run/noctaya/activation/prewarming}
        - {name: NOCTAYA_LEAVING_REPLICAS_FILE, value: /var/run/noctaya/activation/leaving-replicas}
        - {name: NOCTAYA_RUNNING_REPLICAS_FILE, value: /var/run/noctaya/activation/running-replicas}
        - {name: NOCTAYA_ENGINE_FILE, value: /var/run/noctaya/activation/running-engine}
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        - {name: grpc, containerPort: 9090, protocol: TCP}
        resources:
          requests: {cpu: 10m, memory: 80Mi}
          limits: {cpu: '1', memory: 1Gi}
        startupProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
          successThreshold: 1
        readinessProbe:
          httpGet: {path: /readyz, port: 8080, scheme: HTTP}
          periodSeconds: 2
          timeoutSeconds: 2
          successThreshold: 1
          failureThreshold: 3
        livenessProbe:
          httpGet: {path: /healthz, port: 8080, scheme: HTTP}
          timeoutSeconds: 5
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - {name: activation-failure, mountPath: /var/run/noctaya/activation, readOnly: true}
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
      terminationGracePeriodSeconds: 2230
      volumes:
      - name: activation-failure
        downwardAPI:
          items:
          - path: failure
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/activation-failure'']'}
          - path: prewarming
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/prewarming'']'}
          - path: leaving-replicas
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/leaving-replicas'']'}
          - path: running-replicas
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/running-replicas'']'}
          - path: running-engine
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/running-engine'']'}
          - path: running-replicas-probe
            fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/probe'']'}
          defaultMode: 420
      restartPolicy: Always
      dnsPolicy: ClusterFirst
      schedulerName: default-scheduler
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 600
status:
  observedGeneration: 1
  conditions:
  - {type: Progressing, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z', reason: NewReplicaSetAvailable,
    message: ReplicaSet "chat-gateway-2b3b7a84b8" has successfully progressed.}
  replicas: 1
  updatedReplicas: 1
  readyReplicas: 1
  availableReplicas: 1
---
apiVersion: v1
kind: Service
metadata:
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:ports:
          k:{"port":80}:
            .: {}
            f:name: {}
            f:port: {}
            f:protocol: {}
            f:targetPort: {}
        f:selector:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
  - manager: noctaya-operator
    operation: Update
    apiVersion: v1
    time: '2026-11-30T09:23:52Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/cache-copies: {}
          f:serving.noctaya.io/repair: {}
  annotations: {serving.noctaya.io/cache-copies: '{"mounted":2,"mount":{"uid":"552f233a-8c25-166a-1ff3-9849b4e1357d","since":"2026-11-30T09:22:35.499937Z","adapter_volume":"8d723104-f773-83c1-3458-a748e9bb17bc"},"copies":{"1":{"uid":"8d723104-f773-83c1-3458-a748e9bb17bc","content":"55f7a7e5c4","last_used":"2026-11-30T09:22:35.499937Z"},"2":{"uid":"552f233a-8c25-166a-1ff3-9849b4e1357d","content":"55f7a7e5c4"}}}',
    serving.noctaya.io/repair: '{"state": "Repaired", "steps": ["Pod"], "since": "2026-11-30T09:24:19Z", "message":
      "the engine has started after its Pod was replaced", "revision": "5168445e07", "weights": "f1367ea360", "replaced":
      {"pod": "chat-1861b374a6-00008", "time": "2026-11-30T09:23:52Z", "reason": "RequestsFailing", "message": "the
      engine in Pod chat-1861b374a6-00008 was replaced because it answered a test request with status 500", "count":
      1, "node": "gpu-2"}}'}
  uid: 17e0aa3c-0398-3ca8-ea7e-9d498c778ea6
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-backend
  namespace: team
spec:
  selector: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  ports:
  - {name: http, port: 80, targetPort: http, protocol: TCP}
  type: ClusterIP
  clusterIP: 10.0.0.1
  clusterIPs: [10.0.0.1]
  sessionAffinity: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
---
apiVersion: v1
kind: Service
metadata:
  name: chat-pods
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:clusterIP: {}
        f:ports:
          k:{"port":8000}:
            .: {}
            f:name: {}
            f:port: {}
            f:protocol: {}
            f:targetPort: {}
        f:selector:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
  uid: b5d32b16-6619-4cb1-d710-37d1b83e90ec
  creationTimestamp: '2026-11-30T08:00:00Z'
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  ports:
  - {name: backend, port: 8000, targetPort: http, protocol: TCP}
  type: ClusterIP
  clusterIPs: [None]
  sessionAffinity: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
---
apiVersion: v1
kind: Service
metadata:
  name: chat
  namespace: team
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat,
    serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/gateway: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:ports:
          k:{"port":80}:
            .: {}
            f:name: {}
            f:port: {}
            f:protocol: {}
            f:targetPort: {}
        f:selector:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/gateway: {}
  uid: d3fbf47a-7e5b-1e7f-9ca5-499d004ae545
  creationTimestamp: '2026-11-30T08:00:00Z'
spec:
  selector: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
  ports:
  - {name: http, port: 80, targetPort: 8080, protocol: TCP}
  type: ClusterIP
  clusterIP: 10.0.0.1
  clusterIPs: [10.0.0.1]
  sessionAffinity: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
---
apiVersion: v1
kind: Service
metadata:
  name: chat-scaler
  namespace: team
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat,
    serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: v1
    time: '2026-11-30T08:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/gateway: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:ports:
          k:{"port":9090}:
            .: {}
            f:name: {}
            f:port: {}
            f:protocol: {}
            f:targetPort: {}
        f:selector:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/gateway: {}
        f:type: {}
  uid: baf3897a-3e70-f16a-5548-5822de1b372a
  creationTimestamp: '2026-11-30T08:00:00Z'
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
  ports:
  - {name: grpc, port: 9090, targetPort: 9090, protocol: TCP}
  clusterIP: 10.0.0.1
  clusterIPs: [10.0.0.1]
  sessionAffinity: None
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
---
apiVersion: v1
kind: Pod
metadata:
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat,
    pod-template-hash: 2b3b7a84b8}
  ownerReferences:
  - {apiVersion: apps/v1, kind: ReplicaSet, controller: true, name: chat-gateway-2b3b7a84b8, uid: uid-chat-gateway-2b3b7a84b8}
  annotations: {serving.noctaya.io/running-engine: '{"models":["chat"],"aliases":[],"settings":{"backendEndpoints":"dns://chat-pods.team.svc:8000","healthPath":"/health","tasks":"generate","enginePriorities":"vllm","modelDescription":"{\"flagged\":[\"tools\"]}"}}',
    serving.noctaya.io/running-replicas: 10.2.0.10}
  managedFields:
  - manager: noctaya-operator
    operation: Update
    apiVersion: v1
    time: '2026-11-30T09:25:03Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:serving.noctaya.io/running-engine: {}
          f:serving.noctaya.io/running-replicas: {}
  uid: uid-w7
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-gateway-2b3b7a84b8-00001
  namespace: team
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  tolerations:
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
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
  containers:
  - name: gateway
    image: example.com/gateway:1
    terminationMessagePolicy: FallbackToLogsOnError
    env:
    - {name: NOCTAYA_BACKEND_URL, value: 'http://chat-backend.team.svc:80'}
    - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
    - {name: NOCTAYA_MAX_QUEUE, value: '1024'}
    - {name: NOCTAYA_SCALER_LISTEN_ADDR, value: ':9090'}
    - {name: NOCTAYA_ACTIVATION_TIMEOUT, value: 22m0s}
    - {name: NOCTAYA_COLDSTART_MODE, value: keepalive}
    - {name: NOCTAYA_HEARTBEAT_INTERVAL, value: 10s}
    - {name: NOCTAYA_STALL_TIMEOUT, value: 10m0s}
    - {name: NOCTAYA_TASKS, value: generate}
    - {name: NOCTAYA_ENGINE_PRIORITIES, value: vllm}
    - {name: NOCTAYA_MODEL_DESCRIPTION, value: '{"flagged":["tools"]}'}
    - {name: NOCTAYA_SERVICE_NAME, value: chat}
    - {name: NOCTAYA_BACKEND_ENDPOINTS, value: 'dns://chat-pods.team.svc:8000'}
    - {name: NOCTAYA_HEALTH_PATH, value: /health}
    - {name: NOCTAYA_BACKLOG_TIMEOUT, value: 1920s}
    - {name: NOCTAYA_DRAIN_TIMEOUT, value: 5m0s}
    - {name: NOCTAYA_ACTIVATION_FAILURE_FILE, value: /var/run/noctaya/activation/failure}
    - {name: NOCTAYA_PREWARMING_FILE, value: /var/run/noctaya/activation/prewarming}
    - {name: NOCTAYA_LEAVING_REPLICAS_FILE, value: /var/run/noctaya/activation/leaving-replicas}
    - {name: NOCTAYA_RUNNING_REPLICAS_FILE, value: /var/run/noctaya/activation/running-replicas}
    - {name: NOCTAYA_ENGINE_FILE, value: /var/run/noctaya/activation/running-engine}
    ports:
    - {name: http, containerPort: 8080, protocol: TCP}
    - {name: grpc, containerPort: 9090, protocol: TCP}
    resources:
      requests: {cpu: 10m, memory: 80Mi}
      limits: {cpu: '1', memory: 1Gi}
    startupProbe:
      httpGet: {path: /healthz, port: 8080, scheme: HTTP}
      periodSeconds: 1
      timeoutSeconds: 5
      failureThreshold: 300
      successThreshold: 1
    readinessProbe:
      httpGet: {path: /readyz, port: 8080, scheme: HTTP}
      periodSeconds: 2
      timeoutSeconds: 2
      successThreshold: 1
      failureThreshold: 3
    livenessProbe:
      httpGet: {path: /healthz, port: 8080, scheme: HTTP}
      timeoutSeconds: 5
      periodSeconds: 10
      successThreshold: 1
      failureThreshold: 3
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    volumeMounts:
    - {name: activation-failure, mountPath: /var/run/noctaya/activation, readOnly: true}
    imagePullPolicy: IfNotPresent
    terminationMessagePath: /dev/termination-log
  terminationGracePeriodSeconds: 2230
  volumes:
  - name: activation-failure
    downwardAPI:
      items:
      - path: failure
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/activation-failure'']'}
      - path: prewarming
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/prewarming'']'}
      - path: leaving-replicas
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/leaving-replicas'']'}
      - path: running-replicas
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/running-replicas'']'}
      - path: running-engine
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/running-engine'']'}
      - path: running-replicas-probe
        fieldRef: {apiVersion: v1, fieldPath: 'metadata.annotations[''serving.noctaya.io/probe'']'}
      defaultMode: 420
  restartPolicy: Always
  dnsPolicy: ClusterFirst
  schedulerName: default-scheduler
  nodeName: system
status:
  phase: Running
  conditions:
  - {type: PodScheduled, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
  - {type: PodReadyToStartContainers, status: 'True', lastTransitionTime: '2026-11-30T08:00:01Z'}
  - {type: Initialized, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
  - {type: ContainersReady, status: 'True', lastTransitionTime: '2026-11-30T08:00:02Z'}
  - {type: Ready, status: 'True', lastTransitionTime: '2026-11-30T08:00:02Z'}
  startTime: '2026-11-30T08:00:00Z'
  containerStatuses:
  - name: gateway
    image: example.com/gateway:1
    state:
      running: {startedAt: '2026-11-30T08:00:01Z'}
    ready: true
    started: true
    restartCount: 0
  podIP: 10.2.0.2
---
apiVersion: v1
kind: Pod
metadata:
  labels: {app.kubernetes.io/name: chat-prewarm, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
    sidecar.istio.io/inject: 'false', batch.kubernetes.io/controller-uid: 85776e9a-dd84-f39e-7154-5a137a1d5006,
    batch.kubernetes.io/job-name: chat-prewarm}
  annotations: {linkerd.io/inject: disabled}
  ownerReferences:
  - {apiVersion: batch/v1, kind: Job, name: chat-prewarm, uid: 85776e9a-dd84-f39e-7154-5a137a1d5006, controller: true,
    blockOwnerDeletion: true}
  uid: uid-w8
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-prewarm-00002
  namespace: team
spec:
  restartPolicy: OnFailure
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
    fsGroupChangePolicy: OnRootMismatch
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - key: nvidia.com/gpu.product
            operator: In
            values: [NVIDIA-A10, NVIDIA-L4]
          matchFields:
          - key: metadata.name
            operator: In
            values: [gpu-1]
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - labelSelector:
          matchLabels: {app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
          matchExpressions:
          - {key: serving.noctaya.io/per-replica, operator: DoesNotExist}
        topologyKey: kubernetes.io/hostname
  tolerations:
  - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  containers:
  - name: prewarm
    image: example.com/prewarm:1
    command: [noctaya-prewarm]
    args: [download, --source, 'hf://org/a', --target, /cache/models/hf-881d0d1c29b4a408, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready]
    env: []
    ports:
    - {name: http, containerPort: 8080, protocol: TCP}
    resources:
      requests: {cpu: 100m, memory: 128Mi}
      limits: {cpu: '2', memory: 1Gi}
    livenessProbe:
      httpGet: {path: /healthz, port: 8080, scheme: HTTP}
      initialDelaySeconds: 10
      periodSeconds: 20
      timeoutSeconds: 5
      failureThreshold: 6
      successThreshold: 1
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    volumeMounts:
    - {name: model-cache, mountPath: /cache}
    - {name: tmp, mountPath: /tmp}
    imagePullPolicy: IfNotPresent
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  volumes:
  - name: model-cache
    persistentVolumeClaim: {claimName: chat-cache}
  - name: tmp
    emptyDir: {}
  dnsPolicy: ClusterFirst
  schedulerName: default-scheduler
  terminationGracePeriodSeconds: 30
  nodeName: gpu-1
status:
  phase: Succeeded
  conditions:
  - {type: PodScheduled, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
  - {type: PodReadyToStartContainers, status: 'True', lastTransitionTime: '2026-11-30T08:00:01Z'}
  - {type: Initialized, status: 'True', lastTransitionTime: '2026-11-30T08:00:00Z'}
  - {type: ContainersReady, status: 'False', lastTransitionTime: '2026-11-30T08:01:01Z'}
  - {type: Ready, status: 'False', lastTransitionTime: '2026-11-30T08:01:01Z'}
  startTime: '2026-11-30T08:00:00Z'
  containerStatuses:
  - name: prewarm
    image: example.com/prewarm:1
    state:
      terminated: {startedAt: '2026-11-30T08:00:01Z', exitCode: 0, reason: Completed, finishedAt: '2026-11-30T08:01:01Z',
        message: '{"code": 0, "reason": "Done", "message": "the model is complete and verified", "revision": "c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00",
          "bytesDone": 10737418240, "bytesTotal": 10737418240}'}
    ready: false
    started: false
    restartCount: 0
  podIP: 10.2.0.3
---
apiVersion: v1
kind: Pod
metadata:
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
    serving.noctaya.io/runtime: vllm-nvidia-gpu-766f1b, serving.noctaya.io/cache-copy: '2', pod-template-hash: 1861b374a6}
  annotations: {serving.noctaya.io/revision: 5168445e07}
  ownerReferences:
  - {apiVersion: apps/v1, kind: ReplicaSet, controller: true, name: chat-1861b374a6, uid: uid-chat-1861b374a6}
  uid: uid-w39
  creationTimestamp: '2026-11-30T09:23:52Z'
  name: chat-1861b374a6-00009
  namespace: team
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    seccompProfile: {type: RuntimeDefault}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - key: nvidia.com/gpu.product
            operator: In
            values: [NVIDIA-A10, NVIDIA-L4]
  initContainers:
  - name: wait-for-prewarm
    image: example.com/prewarm:1
    command: [noctaya-prewarm]
    args: [wait, --marker, /cache/models/hf-881d0d1c29b4a408/.noctaya-ready, --source, 'hf://org/a', --timeout,
      2s]
    resources:
      requests: {cpu: 10m, memory: 48Mi}
      limits: {cpu: '1', memory: 128Mi}
    securityContext:
      runAsNonRoot: true
      runAsUser: 65532
      runAsGroup: 65532
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    volumeMounts:
    - {name: model-cache, mountPath: /cache, readOnly: true}
    imagePullPolicy: IfNotPresent
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  containers:
  - name: serving
    image: vllm/vllm-openai:v0.35.0
    args: [/cache/models/hf-881d0d1c29b4a408, --served-model-name, chat, --port, '8000', --shutdown-timeout, '300',
      --max-model-len, auto, --enable-auto-tool-choice, --tool-call-parser, hermes, --scheduling-policy, priority]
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
    ports:
    - {name: http, containerPort: 8000, protocol: TCP}
    resources:
      requests: {memory: 23Gi, nvidia.com/gpu: '1', cpu: '4'}
      limits: {memory: 23Gi, nvidia.com/gpu: '1'}
    readinessProbe:
      httpGet: {path: /health, port: http, scheme: HTTP}
      timeoutSeconds: 10
      periodSeconds: 10
      successThreshold: 1
      failureThreshold: 3
    startupProbe:
      httpGet: {path: /health, port: http, scheme: HTTP}
      periodSeconds: 1
      failureThreshold: 1800
      timeoutSeconds: 1
      successThreshold: 1
    livenessProbe:
      httpGet: {path: /health_generate, port: http, scheme: HTTP}
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
      periodSeconds: 10
      successThreshold: 1
    lifecycle:
      preStop:
        sleep: {seconds: 2}
      postStart:
        exec:
          command: [/bin/sh, -c, python3 -I -S -B -c "$@" </dev/null >/dev/null 2>&1 &, noctaya-read-ahead, "\"\"\
              \"Reads a model's weights into the page cache. Arguments: PATH RESERVE PATTERN...\n\nThis text also\
              \ runs in an engine's image, so it uses only the standard library of Python 3.9.\n\"\"\"\n\nfrom __future__\
              \ import annotations\n\nimport json\nimport os\nimport re\nimport sys\nfrom collections.abc import\
              \ Callable, Iterator, Sequence\nfrom contextlib import suppress\nfrom pathlib import Path\n\nSTEP\
              \ = 128 << 10\n\"\"\"The kernel cuts each request to the disk's read-ahead size, and this is its default.\"\
              \"\"\nBATCH = 16 * STEP\n_HEADROOM = 0.02\n\"\"\"The share of memory to leave unused, since the kernel\
              \ evicts pages before it has run out.\"\"\"\n_LOCAL_DISKS = {\"ext2\", \"ext3\", \"ext4\", \"xfs\"\
              , \"btrfs\", \"f2fs\", \"bcachefs\", \"erofs\", \"overlay\", \"ntfs3\"}\n_TRAINING_STATE = (\"training_args.bin\"\
              , \"optimizer.bin\", \"optimizer.pt\", \"scheduler.pt\", \"scaler.pt\")\n_LIMIT_FILES = {\n    \"\
              memory.max\": \"memory.current\",\n    \"memory.high\": \"memory.current\",\n    \"memory.limit_in_bytes\"\
              : \"memory.usage_in_bytes\",\n}\n\n\ndef weight_files(path: Path, patterns: Sequence[str]) -> list[Path]:\n\
              \    \"\"\"List the files that an engine loads from a file or folder, in its order. Never raises.\n\
              \n    In a folder the first pattern that matches counts, and an index stands for the files that it\
              \ names.\n    \"\"\"\n    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError,\
              \ RecursionError):\n        if patterns and path.is_file():\n            return _with_splits(path)\n\
              \        for pattern in patterns:\n            files = {each for each in path.glob(pattern) if _may_be_loaded(each)}\n\
              \            if files and pattern.endswith(\".index.json\"):\n                index = json.loads(files.pop().read_bytes())\n\
              \                files = {path / name for name in set(index[\"weight_map\"].values())}\n         \
              \   if files:\n                return sorted(files, key=_natural_order)\n    return []\n\n\ndef _may_be_loaded(file:\
              \ Path) -> bool:\n    return file.is_file() and not file.name.startswith(\".\") and not file.name.endswith(_TRAINING_STATE)\n\
              \n\ndef _with_splits(file: Path) -> list[Path]:\n    split = re.fullmatch(r\"(.*)-00001(-of-(\\d{5})\\\
              .gguf)\", file.name)\n    if split is None:\n        return [file]\n    return [file.with_name(f\"\
              {split[1]}-{index + 1:05}{split[2]}\") for index in range(int(split[3]))]\n\n\ndef _natural_order(file:\
              \ Path) -> str:\n    return re.sub(r\"\\d+\", lambda number: number[0].zfill(20), file.name)\n\n\n\
              def free_memory(root: Path = Path(\"/\"), *, may_evict: bool = True) -> int:\n    \"\"\"Count the\
              \ bytes that the page cache can take, within all control groups' limits; 0 if unknown.\n\n    Mapped\
              \ files are not free, because they may be the weights of a running engine.\n    The kernel may still\
              \ evict them before other cached files, so without `may_evict` no cached file is free.\n    \"\"\"\
              \n    try:\n        machine = _counts(root / \"proc/meminfo\")\n        if may_evict:\n          \
              \  free = machine[\"MemAvailable:\"] - machine[\"Mapped:\"]\n        else:\n            free = machine[\"\
              MemFree:\"] - int(_HEADROOM * machine[\"MemTotal:\"])\n        return max(0, min([free * 1024, *_free_in_groups(root,\
              \ may_evict=may_evict)]))\n    except (OSError, ValueError, LookupError):\n        return 0\n\n\n\
              def _free_in_groups(root: Path, *, may_evict: bool) -> Iterator[int]:\n    for group in _memory_groups(root):\n\
              \        for limit_file, usage_file in _LIMIT_FILES.items():\n            try:\n                limit\
              \ = int((group / limit_file).read_text())\n            except (OSError, ValueError):  # the other\
              \ version of control groups, or `max`\n                continue\n            stat = _counts(group\
              \ / \"memory.stat\")\n            if \"total_mapped_file\" in stat:\n                unmapped = stat[\"\
              total_active_file\"] + stat[\"total_inactive_file\"] - stat[\"total_mapped_file\"]\n            else:\n\
              \                unmapped = stat[\"active_file\"] + stat[\"inactive_file\"] - stat[\"file_mapped\"\
              ]\n            unused = limit - int((group / usage_file).read_text())\n            yield unused +\
              \ max(0, unmapped) if may_evict else unused - int(_HEADROOM * limit)\n\n\ndef _memory_groups(root:\
              \ Path) -> Iterator[Path]:\n    for line in (root / \"proc/self/cgroup\").read_text().splitlines():\n\
              \        _, controllers, path = line.split(\":\", 2)\n        if not controllers or \"memory\" in\
              \ controllers.split(\",\"):\n            group = Path(path.lstrip(\"/\"))\n            # A container\
              \ may see the node's path, while its own group is mounted at the top.\n            for each in (group,\
              \ *group.parents):\n                yield root / \"sys/fs/cgroup\" / controllers / each\n\n\ndef _counts(file:\
              \ Path) -> dict[str, int]:\n    rows = map(str.split, file.read_text().splitlines())\n    return {row[0]:\
              \ int(row[1]) for row in rows}\n\n\ndef is_on_local_disk(file: Path, mounts: Path = Path(\"/proc/self/mounts\"\
              )) -> bool:\n    \"\"\"Tell whether a file is on a block device. Network and FUSE mounts may not keep\
              \ what was read.\"\"\"\n    types = {}\n    for line in os.fsdecode(mounts.read_bytes()).splitlines():\n\
              \        _, escaped, kind = line.split(\" \")[:3]\n        folder = re.sub(r\"\\\\([0-7]{3})\", lambda\
              \ code: chr(int(code[1], 8)), escaped)\n        types[Path(folder)] = kind\n    real = file.resolve()\n\
              \    return next((types[each] for each in (real, *real.parents) if each in types), \"\") in _LOCAL_DISKS\n\
              \n\ndef read_ahead(files: Sequence[Path], budget: int, is_stopped: Callable[[], bool] = lambda: False)\
              \ -> int:\n    \"\"\"Bring the first `budget` bytes of these files into the page cache, and count\
              \ them. Never raises.\"\"\"\n    done = 0\n    for file in files:\n        with suppress(OSError,\
              \ ValueError):\n            if done < budget and file.is_file() and is_on_local_disk(file):\n    \
              \            done += _read_file(file, budget - done, is_stopped)\n    return done\n\n\ndef _read_file(file:\
              \ Path, budget: int, is_stopped: Callable[[], bool]) -> int:\n    size = min(file.stat().st_size,\
              \ budget)\n    with file.open(\"rb\", buffering=0) as opened:\n        for start in range(0, size,\
              \ BATCH):\n            if is_stopped():\n                return start\n            for offset in range(start,\
              \ min(start + BATCH, size), STEP):\n                _request_pages(opened.fileno(), offset, min(STEP,\
              \ size - offset))\n            # Wait for the previous batch, or the engine's own reads would stand\
              \ behind a long queue.\n            if start:\n                os.pread(opened.fileno(), 1, start\
              \ - 1)\n    return size\n\n\ndef _request_pages(descriptor: int, offset: int, length: int) -> None:\n\
              \    \"\"\"Ask the kernel for them. Unlike reading, this copies nothing, and they stay out of the\
              \ working set.\"\"\"\n    if sys.platform == \"linux\":\n        os.posix_fadvise(descriptor, offset,\
              \ length, os.POSIX_FADV_WILLNEED)\n\n\nif __name__ == \"__main__\":\n    read_ahead(weight_files(Path(sys.argv[1]),\
              \ sys.argv[3:]), free_memory() - int(sys.argv[2]))\n", /cache/models/hf-881d0d1c29b4a408, '4294967296',
            consolidated.safetensors.index.json, consolidated*.safetensors, model.safetensors.index.json, '*.safetensors',
            '*.bin', '*.pt']
    securityContext: {allowPrivilegeEscalation: false}
    volumeMounts:
    - {name: dshm, mountPath: /dev/shm}
    - {name: model-cache, mountPath: /cache}
    imagePullPolicy: IfNotPresent
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  terminationGracePeriodSeconds: 304
  volumes:
  - name: dshm
    emptyDir: {medium: Memory}
  - name: model-cache
    persistentVolumeClaim: {claimName: chat-cache-2}
  restartPolicy: Always
  dnsPolicy: ClusterFirst
  schedulerName: default-scheduler
  tolerations:
  - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
  nodeName: gpu-2
status:
  phase: Running
  conditions:
  - {type: PodScheduled, status: 'True', lastTransitionTime: '2026-11-30T09:23:54Z'}
  - {type: PodReadyToStartContainers, status: 'True', lastTransitionTime: '2026-11-30T09:23:55Z'}
  - {type: Initialized, status: 'True', lastTransitionTime: '2026-11-30T09:23:55Z'}
  - {type: ContainersReady, status: 'True', lastTransitionTime: '2026-11-30T09:24:19Z'}
  - {type: Ready, status: 'True', lastTransitionTime: '2026-11-30T09:24:19Z'}
  startTime: '2026-11-30T09:23:54Z'
  containerStatuses:
  - name: serving
    image: vllm/vllm-openai:v0.35.0
    state:
      running: {startedAt: '2026-11-30T09:23:55Z'}
    ready: true
    started: true
    restartCount: 0
  initContainerStatuses:
  - name: wait-for-prewarm
    image: example.com/prewarm:1
    state:
      terminated: {startedAt: '2026-11-30T09:23:55Z', exitCode: 0, reason: Completed, finishedAt: '2026-11-30T09:23:55Z'}
    ready: false
    started: false
    restartCount: 0
  podIP: 10.2.0.10
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  uid: uid-w9
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-abc
  namespace: team
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat,
    serving.noctaya.io/llmservice: chat, kubernetes.io/service-name: chat}
  ownerReferences:
  - {apiVersion: v1, kind: Service, name: chat, uid: d3fbf47a-7e5b-1e7f-9ca5-499d004ae545, controller: true, blockOwnerDeletion: true}
addressType: IPv4
ports:
- {name: http, port: 80}
endpoints:
- addresses: [10.2.0.2]
  conditions: {ready: true, terminating: false}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  uid: uid-w10
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-backend-abc
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
    kubernetes.io/service-name: chat-backend}
  ownerReferences:
  - {apiVersion: v1, kind: Service, name: chat-backend, uid: 17e0aa3c-0398-3ca8-ea7e-9d498c778ea6, controller: true,
    blockOwnerDeletion: true}
addressType: IPv4
ports:
- {name: http, port: 80}
endpoints:
- addresses: [10.2.0.10]
  conditions: {ready: true, terminating: false}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  uid: uid-w11
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-pods-abc
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat,
    kubernetes.io/service-name: chat-pods}
  ownerReferences:
  - {apiVersion: v1, kind: Service, name: chat-pods, uid: b5d32b16-6619-4cb1-d710-37d1b83e90ec, controller: true,
    blockOwnerDeletion: true}
addressType: IPv4
ports:
- {name: backend, port: 8000}
endpoints:
- addresses: [10.2.0.10]
  conditions: {ready: true, terminating: false}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  uid: uid-w12
  creationTimestamp: '2026-11-30T08:00:00Z'
  name: chat-scaler-abc
  namespace: team
  labels: {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat,
    serving.noctaya.io/llmservice: chat, kubernetes.io/service-name: chat-scaler}
  ownerReferences:
  - {apiVersion: v1, kind: Service, name: chat-scaler, uid: baf3897a-3e70-f16a-5548-5822de1b372a, controller: true,
    blockOwnerDeletion: true}
addressType: IPv4
ports:
- {name: grpc, port: 9090}
endpoints:
- addresses: [10.2.0.2]
  conditions: {ready: true, terminating: false}
---
apiVersion: v1
kind: PersistentVolume
metadata: {uid: uid-w13, creationTimestamp: '2026-11-30T08:00:00Z', name: pvc-8d723104-f773-83c1-3458-a748e9bb17bc}
spec:
  capacity: {storage: 21Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  csi: {driver: topolvm.io}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - key: kubernetes.io/hostname
          operator: In
          values: [gpu-1]
---
apiVersion: v1
kind: PersistentVolume
metadata: {uid: uid-w27, creationTimestamp: '2026-11-30T09:21:34Z', name: pvc-552f233a-8c25-166a-1ff3-9849b4e1357d}
spec:
  capacity: {storage: 21Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  csi: {driver: topolvm.io}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - key: kubernetes.io/hostname
          operator: In
          values: [gpu-2]
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: chat
  namespace: team
  labels: {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, uid: eb1167b3-67a9-c378-7c65-c1e582e2e662,
    controller: true, blockOwnerDeletion: true}
  managedFields:
  - manager: noctaya-operator
    operation: Apply
    apiVersion: keda.sh/v1alpha1
    time: '2026-11-30T08:01:01Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:app.kubernetes.io/managed-by: {}
          f:app.kubernetes.io/name: {}
          f:serving.noctaya.io/llmservice: {}
        f:ownerReferences:
          k:{"uid":"eb1167b3-67a9-c378-7c65-c1e582e2e662"}:
            .: {}
            f:apiVersion: {}
            f:blockOwnerDeletion: {}
            f:controller: {}
            f:kind: {}
            f:name: {}
            f:uid: {}
      f:spec:
        f:advanced:
          f:horizontalPodAutoscalerConfig:
            f:behavior:
              f:scaleDown:
                f:stabilizationWindowSeconds: {}
        f:cooldownPeriod: {}
        f:maxReplicaCount: {}
        f:minReplicaCount: {}
        f:pollingInterval: {}
        f:scaleTargetRef:
          f:name: {}
        f:triggers: {}
  uid: cda8056c-3d15-eef7-38c1-962e9148624f
  creationTimestamp: '2026-11-30T08:00:02Z'
  generation: 1
spec:
  scaleTargetRef: {name: chat}
  minReplicaCount: 0
  maxReplicaCount: 1
  pollingInterval: 30
  cooldownPeriod: 3600
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 600}
  triggers:
  - type: external-push
    metadata: {scalerAddress: 'chat-scaler.team.svc:9090', metricName: pending, targetValue: '10', lingerSeconds: '30'}
status:
  conditions:
  - {type: Ready, status: 'True', reason: ScaledObjectReady}
  - {type: Active, status: 'False'}
  - {type: Paused, status: 'False'}
  lastActiveTime: '2026-11-30T09:24:48Z'
