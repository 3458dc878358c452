# All that the v0.4 alpha leaves in a cluster for one service, as its contract says it wrote it: runtime, service, and
# what it made of that, in the order it was applied. With two gateways and a prewarmed claim.

- apiVersion: serving.noctaya.io/v1alpha1
  kind: InferenceRuntime
  metadata: {name: alpha-engine}
  spec:
    vendor: nvidia
    container:
      image: example.com/engine:1
      args: ['{{ .Model.Path }}']
      port: {}
    accelerator: {resourceName: nvidia.com/gpu}
    lifecycle: {terminationGracePeriodSeconds: 60, preStopDrain: true}

- apiVersion: serving.noctaya.io/v1alpha1
  kind: LLMService
  metadata: {name: chat, namespace: NAMESPACE}
  spec:
    model:
      source: {uri: 'hf://org/model'}
    runtime: {name: alpha-engine}
    cache: {size: 30Gi, prewarm: true}

- apiVersion: keda.sh/v1alpha1
  kind: ScaledObject
  metadata:
    name: chat
    labels: &model {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat}
  spec:
    scaleTargetRef: {name: chat}
    minReplicaCount: 0
    maxReplicaCount: 1
    pollingInterval: 5
    cooldownPeriod: 300
    advanced:
      horizontalPodAutoscalerConfig:
        behavior:
          scaleDown: {stabilizationWindowSeconds: 300}
    triggers:
      - type: external-push
        metadata: {scalerAddress: 'chat-scaler.NAMESPACE.svc:9090', metricName: pending, targetValue: '10'}

- apiVersion: v1
  kind: Secret
  metadata:
    name: chat-demand-auth
    labels: *model
  stringData: {token: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}

- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: chat-cache
    labels: *model
    annotations: {serving.noctaya.io/create-once-hash: 7b5f31087f17125b4e2ed38862d18f7e4f544bd16566c4356a7d243135113e35}
  spec:
    accessModes: [ReadWriteOnce]
    resources:
      requests: {storage: 30Gi}

- apiVersion: batch/v1
  kind: Job
  metadata:
    name: chat-prewarm
    labels: *model
    annotations: {serving.noctaya.io/create-once-hash: '0000000000000000000000000000000000000000000000000000000000000000'}
  spec:
    backoffLimit: 4
    template:
      metadata:
        labels: *model
      spec:
        automountServiceAccountToken: false
        restartPolicy: OnFailure
        containers:
          - name: prewarm
            image: example.com/engine:1
            command: [python3, -c, from huggingface_hub import snapshot_download; snapshot_download('org/model')]
            env:
              - {name: HF_HOME, value: /cache/hf}
              - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
              - {name: TORCH_DEVICE_BACKEND_AUTOLOAD, value: '0'}
            volumeMounts:
              - {name: model-cache, mountPath: /cache}
        volumes:
          - name: model-cache
            persistentVolumeClaim: {claimName: chat-cache}

- apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: chat
    labels: &running {app.kubernetes.io/name: chat, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: alpha-engine}
  spec:
    selector:
      matchLabels: *model
    template:
      metadata:
        labels: *running
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 130
        containers:
          - name: serving
            image: example.com/engine:1
            args: [org/model]
            env:
              - {name: HF_HOME, value: /cache/hf}
              - {name: MODELSCOPE_CACHE, value: /cache/modelscope}
            ports:
              - {name: http, containerPort: 8000, protocol: TCP}
            resources:
              limits: {nvidia.com/gpu: '1'}
            readinessProbe:
              httpGet: {path: /health, port: http}
            startupProbe:
              httpGet: {path: /health, port: http}
              periodSeconds: 10
              failureThreshold: 60
            lifecycle:
              preStop:
                exec:
                  command: [/bin/sh, -c, sleep 120]
            volumeMounts:
              - {name: dshm, mountPath: /dev/shm}
              - {name: model-cache, mountPath: /cache}
        volumes:
          - name: dshm
            emptyDir: {medium: Memory}
          - name: model-cache
            persistentVolumeClaim: {claimName: chat-cache}

- apiVersion: v1
  kind: Service
  metadata:
    name: chat-backend
    labels: *model
  spec:
    selector: *model
    ports:
      - {name: http, port: 80, targetPort: http, protocol: TCP}

- apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: chat-gateway
    labels: &gateway {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat}
  spec:
    selector:
      matchLabels: *gateway
    template:
      metadata:
        labels: *gateway
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 30
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532
          runAsGroup: 65532
          fsGroup: 65532
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: gateway
            image: example.com/alpha-gateway:0.4
            env:
              - {name: NOCTAYA_BACKEND_URL, value: 'http://chat-backend.NAMESPACE.svc:80'}
              - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
              - {name: NOCTAYA_MAX_QUEUE, value: '100'}
              - {name: NOCTAYA_DEMAND_AGGREGATOR_URL, value: 'http://chat-scaler.NAMESPACE.svc:9091/v1/demand'}
              - name: NOCTAYA_GATEWAY_ID
                valueFrom:
                  fieldRef: {fieldPath: metadata.uid}
              - {name: NOCTAYA_ACTIVATION_TIMEOUT, value: 5m0s}
              - {name: NOCTAYA_COLDSTART_MODE, value: keepalive}
              - {name: NOCTAYA_HEARTBEAT_INTERVAL, value: 10s}
              - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
            ports:
              - {name: http, containerPort: 8080, protocol: TCP}
            readinessProbe:
              httpGet: {path: /healthz, port: 8080}
            livenessProbe:
              httpGet: {path: /healthz, port: 8080}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
            volumeMounts:
              - {name: demand-auth, mountPath: /var/run/noctaya/demand-auth, readOnly: true}
        volumes:
          - name: demand-auth
            secret: {secretName: chat-demand-auth, defaultMode: 0440}
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 100
                podAffinityTerm:
                  topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: *gateway
    replicas: 2

- apiVersion: v1
  kind: Service
  metadata:
    name: chat
    labels: &public {app.kubernetes.io/name: chat-gateway, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/gateway: chat, serving.noctaya.io/llmservice: chat}
  spec:
    selector: *gateway
    ports:
      - {name: http, port: 80, targetPort: 8080, protocol: TCP}

- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    name: chat-gateway
    labels: *public
  spec:
    minAvailable: 1
    selector:
      matchLabels: *gateway

- apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: chat-scaler
    labels: &scaler {app.kubernetes.io/name: chat-scaler, app.kubernetes.io/managed-by: noctaya, serving.noctaya.io/scaler: chat}
  spec:
    selector:
      matchLabels: *scaler
    template:
      metadata:
        labels: *scaler
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 30
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532
          runAsGroup: 65532
          fsGroup: 65532
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: scaler
            image: example.com/alpha-gateway:0.4
            args: [--mode=aggregator]
            env:
              - {name: NOCTAYA_AGGREGATOR_LISTEN_ADDR, value: ':9091'}
              - {name: NOCTAYA_SCALER_LISTEN_ADDR, value: ':9090'}
              - {name: NOCTAYA_MAX_GATEWAY_MEMBERS, value: '16'}
              - {name: NOCTAYA_MAX_GATEWAY_DEMAND, value: '100'}
              - {name: NOCTAYA_DEMAND_AUTH_TOKEN_FILE, value: /var/run/noctaya/demand-auth/token}
            ports:
              - {name: grpc, containerPort: 9090, protocol: TCP}
              - {name: http, containerPort: 9091, protocol: TCP}
            readinessProbe:
              httpGet: {path: /readyz, port: 9091}
            livenessProbe:
              httpGet: {path: /readyz, port: 9091}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
            volumeMounts:
              - {name: demand-auth, mountPath: /var/run/noctaya/demand-auth, readOnly: true}
        volumes:
          - name: demand-auth
            secret: {secretName: chat-demand-auth, defaultMode: 0440}
    replicas: 1

- apiVersion: v1
  kind: Service
  metadata:
    name: chat-scaler
    labels: *public
  spec:
    selector: *scaler
    ports:
      - {name: grpc, port: 9090, targetPort: 9090, protocol: TCP}
      - {name: http, port: 9091, targetPort: 9091, protocol: TCP}
