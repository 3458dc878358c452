# CreateAtZero, ApplyDeployment
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  namespace: team
  labels:
    app.kubernetes.io/name: chat
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmservice: chat
    serving.noctaya.io/runtime: engine
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: chat
      app.kubernetes.io/managed-by: noctaya
      serving.noctaya.io/llmservice: chat
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  progressDeadlineSeconds: 1200
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chat
        app.kubernetes.io/managed-by: noctaya
        serving.noctaya.io/llmservice: chat
        serving.noctaya.io/runtime: engine
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/managed-by: noctaya
                serving.noctaya.io/llmservice: chat
            topologyKey: kubernetes.io/hostname
      initContainers:
      - name: wait-for-prewarm
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - wait
        - --marker
        - /cache/models/hf-3449d76f6cf58682/.noctaya-ready
        - --source
        - hf://org/model
        - --timeout
        - 2s
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
          limits:
            cpu: '1'
            memory: 128Mi
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532
          runAsGroup: 65532
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: model-cache
          mountPath: /cache
          readOnly: true
      containers:
      - name: serving
        image: example.com/engine:1
        args:
        - /cache/models/hf-3449d76f6cf58682
        - --served-model-name
        - org/model
        env:
        - name: HF_HUB_OFFLINE
          value: '1'
        - name: TRANSFORMERS_OFFLINE
          value: '1'
        - name: HF_MODULES_CACHE
          value: /tmp/hf-modules
        - name: HF_HOME
          value: /cache/hf
        - name: MODELSCOPE_CACHE
          value: /cache/modelscope
        ports:
        - name: http
          containerPort: 8000
          protocol: TCP
        resources:
          limits:
            amd.com/gpu: '1'
        readinessProbe:
          httpGet:
            path: /health
            port: http
        startupProbe:
          httpGet:
            path: /health
            port: http
          periodSeconds: 1
          failureThreshold: 600
        securityContext:
          allowPrivilegeEscalation: false
        volumeMounts:
        - name: dshm
          mountPath: /dev/shm
        - name: model-cache
          mountPath: /cache
      volumes:
      - name: dshm
        emptyDir:
          medium: Memory
      - name: model-cache
        persistentVolumeClaim:
          claimName: chat-cache
