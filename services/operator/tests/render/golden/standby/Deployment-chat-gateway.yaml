# Apply, ApplyGateway
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat-gateway
  namespace: team
  labels:
    app.kubernetes.io/name: chat-gateway
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/gateway: chat
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: chat-gateway
      app.kubernetes.io/managed-by: noctaya
      serving.noctaya.io/gateway: chat
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chat-gateway
        app.kubernetes.io/managed-by: noctaya
        serving.noctaya.io/gateway: chat
        serving.noctaya.io/standby: 'true'
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - key: node.kubernetes.io/unreachable
        operator: Exists
        effect: NoExecute
        tolerationSeconds: 0
      - key: node.kubernetes.io/not-ready
        operator: Exists
        effect: NoExecute
        tolerationSeconds: 30
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - key: cloud.google.com/gke-accelerator
                operator: DoesNotExist
              - key: eks.amazonaws.com/instance-gpu-name
                operator: DoesNotExist
              - key: feature.node.kubernetes.io/amd-gpu
                operator: DoesNotExist
              - key: intel.feature.node.kubernetes.io/gpu
                operator: DoesNotExist
              - key: k8s.amazonaws.com/accelerator
                operator: DoesNotExist
              - key: karpenter.azure.com/sku-gpu-name
                operator: DoesNotExist
              - key: karpenter.k8s.aws/instance-gpu-name
                operator: DoesNotExist
              - key: node.kubernetes.io/npu.chip.name
                operator: DoesNotExist
              - key: nvidia.com/gpu.present
                operator: DoesNotExist
              - key: nvidia.com/gpu.product
                operator: DoesNotExist
      containers:
      - name: gateway
        image: example.com/gateway:1
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - name: NOCTAYA_BACKEND_URL
          value: http://chat-backend.team.svc:80
        - name: NOCTAYA_LISTEN_ADDR
          value: :8080
        - name: NOCTAYA_MAX_QUEUE
          value: '100'
        - name: NOCTAYA_SCALER_LISTEN_ADDR
          value: :9090
        - name: NOCTAYA_ACTIVATION_TIMEOUT
          value: 5m0s
        - name: NOCTAYA_COLDSTART_MODE
          value: keepalive
        - name: NOCTAYA_HEARTBEAT_INTERVAL
          value: 10s
        - name: NOCTAYA_SERVICE_NAME
          value: org/model
        - name: NOCTAYA_BACKEND_ENDPOINTS
          value: dns://chat-pods.team.svc:8000
        - name: NOCTAYA_HEALTH_PATH
          value: /health
        - name: NOCTAYA_PUBLIC_SERVICE
          value: chat.team.svc
        - name: NOCTAYA_BACKLOG_TIMEOUT
          value: 900s
        - name: NOCTAYA_DRAIN_TIMEOUT
          value: 2m0s
        - name: NOCTAYA_STANDBY_PORT
          value: '8093'
        - name: NOCTAYA_ACTIVATION_FAILURE_FILE
          value: /var/run/noctaya/activation/failure
        - name: NOCTAYA_PREWARMING_FILE
          value: /var/run/noctaya/activation/prewarming
        - name: NOCTAYA_LEAVING_REPLICAS_FILE
          value: /var/run/noctaya/activation/leaving-replicas
        - name: NOCTAYA_RUNNING_REPLICAS_FILE
          value: /var/run/noctaya/activation/running-replicas
        ports:
        - name: http
          containerPort: 8080
          protocol: TCP
        - name: grpc
          containerPort: 9090
          protocol: TCP
        resources:
          requests:
            cpu: 10m
            memory: 80Mi
          limits:
            cpu: '1'
            memory: 1Gi
        startupProbe:
          httpGet:
            path: /healthz
            port: 8080
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          httpGet:
            path: /readyz
            port: 8080
          periodSeconds: 2
          timeoutSeconds: 2
        livenessProbe:
          httpGet:
            path: /healthz
            port: 8080
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: activation-failure
          mountPath: /var/run/noctaya/activation
          readOnly: true
      terminationGracePeriodSeconds: 1030
      volumes:
      - name: activation-failure
        downwardAPI:
          items:
          - path: failure
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['serving.noctaya.io/activation-failure']
          - path: prewarming
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['serving.noctaya.io/prewarming']
          - path: leaving-replicas
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['serving.noctaya.io/leaving-replicas']
          - path: running-replicas
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['serving.noctaya.io/running-replicas']
          - path: running-replicas-probe
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['serving.noctaya.io/probe']
