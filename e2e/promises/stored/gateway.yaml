# An LLMGateway with two members, as the operator of commit 70e6642a wrote them to a real API server.
# `chat` runs and inherits the gateway's keys; `code` sleeps and has its own. Left out: what the server adds.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: stored-engine}
spec:
  accelerator: {}
  container:
    args: ['{{ .Model.Path }}']
    image: example.com/engine:1
    port: {containerPort: 8000, name: http}
  family: custom
  priority: 0
  vendor: cpu
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata:
  name: models
  finalizers: [serving.noctaya.io/llmgateway]
spec:
  accessLog: cold
  aliases: {gpt-4o: chat}
  authentication:
    limits: {requestsPerMinute: 600}
    secretRef: {key: keys, name: shared-keys}
  drainTimeout: 2m
  replicas: 1
  serviceSelector:
    matchLabels: {gateway: models}
status:
  conditions:
  - {lastTransitionTime: '2026-12-26T01:18:23Z', message: 1 Pod is ready for 2 services, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  endpointURL: http://models.NAMESPACE.svc/v1
  observedGeneration: 1
  readyReplicas: 1
  replicas: 1
  services: 2
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: chat
  labels: {gateway: models}
spec:
  cache: {strategy: None}
  endpoint:
    accessLog: cold
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 100
    openAICompatible: true
  model:
    source: {uri: 'hf://org/model'}
  resources: {accelerators: 1}
  runtime: {name: stored-engine}
  scaling: {activationTimeout: 5m, drainTimeout: 2m, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 5m, target: 10, turns: true}
status:
  conditions:
  - {lastTransitionTime: '2026-12-26T01:19:28Z', message: 1 replica is ready, observedGeneration: 1, reason: Available, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-26T01:18:23Z', message: nothing is wrong, observedGeneration: 1, reason: Healthy, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-26T01:19:28Z', message: ScaledObject chat is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  endpointURL: http://chat.NAMESPACE.svc/v1
  gateway: models
  lastActivation:
    durations: {autoscaling: 0s, load: 0s, scheduling: 0s, start: 0s, total: 0s}
    outcome: Succeeded
    pod: chat-5d465cd769-p25jj
    ready: '2026-12-26T01:19:28.463Z'
    replicasWritten: '2026-12-26T01:19:28.463Z'
    requested: '2026-12-26T01:19:28.463Z'
    scheduled: '2026-12-26T01:19:28.463Z'
    started: '2026-12-26T01:19:28.463Z'
  observedGeneration: 1
  phase: Ready
  replicas: 1
  resolvedRuntime: stored-engine
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: code
  labels: {gateway: models}
spec:
  cache: {strategy: None}
  endpoint:
    accessLog: cold
    authentication:
      secretRef: {key: keys, name: own-keys}
    coldStart: {heartbeatInterval: 10s, heartbeats: true, mode: keepalive, progress: false}
    maxQueue: 100
    openAICompatible: true
  model:
    source: {uri: 'hf://org/model'}
  resources: {accelerators: 1}
  runtime: {name: stored-engine}
  scaling: {activationTimeout: 5m, drainTimeout: 2m, max: 1, maxWait: 1m, metric: queueDepth, min: 0, minRunTime: 1m, priority: 0, scaleDownStabilization: 5m, target: 10, turns: true}
status:
  conditions:
  - {lastTransitionTime: '2026-12-26T01:19:28Z', message: no replica runs; the next request starts one, observedGeneration: 1, reason: ScaledToZero, status: 'True', type: Ready}
  - {lastTransitionTime: '2026-12-26T01:18:23Z', message: no replica is running, observedGeneration: 1, reason: Inactive, status: 'False', type: Degraded}
  - {lastTransitionTime: '2026-12-26T01:19:28Z', message: ScaledObject code is applied, observedGeneration: 1, reason: ScaledObjectApplied, status: 'True', type: AutoscalingReady}
  endpointURL: http://code.NAMESPACE.svc/v1
  gateway: models
  observedGeneration: 1
  phase: ScaledToZero
  resolvedRuntime: stored-engine
---
apiVersion: v1
kind: Secret
metadata:
  name: models-llmgateway-demand-auth
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
data: {token: aWZoZDZSOXJmUjZ3bVNQOEhkOENwSUNZX25ueUFqX1U3UUxodmJDczdScw==}
type: Opaque
---
apiVersion: v1
kind: Secret
metadata: {name: own-keys}
data: {keys: c2stb3duLTAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjCg==}
type: Opaque
---
apiVersion: v1
kind: Secret
metadata: {name: shared-keys}
data: {keys: c2stc2hhcmVkLTAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5IG5hbWU9dGVhbQo=}
type: Opaque
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-10
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
data: {chat.json: '{"name":"chat","namespace":"NAMESPACE","created":"2026-12-26T01:18:23Z","aliases":["gpt-4o"],"hosts":["chat","chat.NAMESPACE","chat.NAMESPACE.svc","chat.NAMESPACE.svc.cluster.local","10.96.244.78"],"backendUrl":"http://chat-backend.NAMESPACE.svc:80","maxQueue":"100","activationTimeout":"5m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","backendEndpoints":"dns://chat-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/chat.failure","prewarmingFile":"/var/run/noctaya/services/chat.prewarming","leavingReplicasFile":"/var/run/noctaya/services/chat.leaving","runningReplicasFile":"/var/run/noctaya/services/chat.running","keyRequestsPerMinute":"600","clientApiKeyFile":"/var/run/noctaya/keys/shared-keys/keys"}',
  chat.keys: shared-keys/keys, chat.running: 239.255.0.6, services-10.revision: fcc1d84bfab92811}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: models-services-8
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
data: {code.json: '{"name":"code","namespace":"NAMESPACE","created":"2026-12-26T01:18:23Z","hosts":["code","code.NAMESPACE","code.NAMESPACE.svc","code.NAMESPACE.svc.cluster.local","10.96.106.198"],"backendUrl":"http://code-backend.NAMESPACE.svc:80","maxQueue":"100","activationTimeout":"5m0s","coldstartMode":"keepalive","heartbeatInterval":"10s","backendEndpoints":"dns://code-pods.NAMESPACE.svc:8000","healthPath":"/health","activationFailureFile":"/var/run/noctaya/services/code.failure","prewarmingFile":"/var/run/noctaya/services/code.prewarming","leavingReplicasFile":"/var/run/noctaya/services/code.leaving","runningReplicasFile":"/var/run/noctaya/services/code.running","clientApiKeyFile":"/var/run/noctaya/keys/own-keys/keys"}',
  code.keys: own-keys/keys, services-8.revision: 8a12a27bf521a360}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: stored-engine}
  annotations: {serving.noctaya.io/pod-hash: 5f574f38abc9a380047a8619672b642a}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: chat, controller: true, blockOwnerDeletion: true}
spec:
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: chat, serving.noctaya.io/llmservice: chat, serving.noctaya.io/runtime: stored-engine}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      containers:
      - name: serving
        image: example.com/engine:1
        args: [org/model]
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        readinessProbe:
          httpGet: {path: /health, port: http}
        startupProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 1
          failureThreshold: 600
        securityContext: {allowPrivilegeEscalation: false}
      automountServiceAccountToken: false
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}
  progressDeadlineSeconds: 1200
  replicas: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: stored-engine}
  annotations: {serving.noctaya.io/pod-hash: e893b2e1af99a7a0f445e7904d57e7f6}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMService, name: code, controller: true, blockOwnerDeletion: true}
spec:
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code, serving.noctaya.io/runtime: stored-engine}
    spec:
      volumes:
      - name: dshm
        emptyDir: {medium: Memory}
      containers:
      - name: serving
        image: example.com/engine:1
        args: [org/model]
        ports:
        - {name: http, containerPort: 8000, protocol: TCP}
        volumeMounts:
        - {name: dshm, mountPath: /dev/shm}
        readinessProbe:
          httpGet: {path: /health, port: http}
        startupProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 1
          failureThreshold: 600
        securityContext: {allowPrivilegeEscalation: false}
      automountServiceAccountToken: false
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}
  progressDeadlineSeconds: 1200
  replicas: 0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: models-llmgateway
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  annotations: {serving.noctaya.io/pod-hash: ae8ebe3f34a146a495954145d65ff6a9}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  template:
    metadata:
      labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
      annotations: {serving.noctaya.io/key-files: 3219c4b29108a1ff}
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
      - name: demand-auth
        secret: {secretName: models-llmgateway-demand-auth, defaultMode: 288}
      - name: keys
        projected:
          sources:
          - secret:
              name: own-keys
              items:
              - {key: keys, path: own-keys/keys}
              optional: true
          - secret:
              name: shared-keys
              items:
              - {key: keys, path: shared-keys/keys}
              optional: true
          defaultMode: 288
      containers:
      - name: gateway
        image: example.com/gateway:1
        ports:
        - {name: http, containerPort: 8080, protocol: TCP}
        env:
        - {name: NOCTAYA_LISTEN_ADDR, value: ':8080'}
        - {name: NOCTAYA_DEMAND_AGGREGATOR_URL, value: 'http://models-llmgateway-scaler.NAMESPACE.svc:9091/v1/demand'}
        - {name: NOCTAYA_DRAIN_TIMEOUT, value: 2m0s}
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
        livenessProbe:
          httpGet: {path: /healthz, port: 8080}
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /readyz, port: 8080}
          timeoutSeconds: 2
          periodSeconds: 2
        startupProbe:
          httpGet: {path: /healthz, port: 8080}
          timeoutSeconds: 5
          periodSeconds: 1
          failureThreshold: 300
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      terminationGracePeriodSeconds: 130
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: models-llmgateway-scaler
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  annotations: {serving.noctaya.io/pod-hash: 098babf2bd40367e0e89e050a6071e39}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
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
        image: example.com/scaler:1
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
          httpGet: {path: /healthz, port: 9091}
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /readyz, port: 9091}
          timeoutSeconds: 2
          periodSeconds: 2
        startupProbe:
          httpGet: {path: /healthz, port: 9091}
          timeoutSeconds: 5
          periodSeconds: 1
          failureThreshold: 300
        securityContext:
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      enableServiceLinks: false
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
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
  clusterIP: 10.96.244.78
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
  clusterIP: 10.96.239.9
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
  clusterIP: 10.96.106.198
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
  clusterIP: 10.96.180.231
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
---
apiVersion: v1
kind: Service
metadata:
  name: models
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: http, protocol: TCP, port: 80, targetPort: 8080}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/gateway: '', serving.noctaya.io/llmgateway: models}
  clusterIP: 10.96.1.157
---
apiVersion: v1
kind: Service
metadata:
  name: models-llmgateway-scaler
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway, serving.noctaya.io/llmgateway: models}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, kind: LLMGateway, name: models, controller: true, blockOwnerDeletion: true}
spec:
  ports:
  - {name: grpc, protocol: TCP, port: 9090, targetPort: 9090}
  - {name: http, protocol: TCP, port: 9091, targetPort: 9091}
  selector: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: models-llmgateway-scaler, serving.noctaya.io/llmgateway: models, serving.noctaya.io/scaler: ''}
  type: ClusterIP
  clusterIP: 10.96.46.156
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
        scaleDown: {stabilizationWindowSeconds: 300}
  cooldownPeriod: 300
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
  name: code
  labels: {app.kubernetes.io/managed-by: noctaya, app.kubernetes.io/name: code, serving.noctaya.io/llmservice: code}
  ownerReferences:
  - {apiVersion: serving.noctaya.io/v1alpha1, blockOwnerDeletion: true, controller: true, kind: LLMService, name: code}
spec:
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown: {stabilizationWindowSeconds: 300}
  cooldownPeriod: 300
  maxReplicaCount: 1
  minReplicaCount: 0
  pollingInterval: 30
  scaleTargetRef: {name: code}
  triggers:
  - metadata: {lingerSeconds: '30', metricName: pending, scalerAddress: 'models-llmgateway-scaler.NAMESPACE.svc:9090', targetValue: '10'}
    type: external-push
