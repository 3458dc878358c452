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
      containers:
      - name: serving
        image: example.com/engine:1
        args:
        - org/model
        env:
        - name: HF_HOME
          value: /cache/hf
        - name: MODELSCOPE_CACHE
          value: /cache/modelscope
        - name: VLLM_CACHE_ROOT
          value: /cache/compiled/engine-1afda5a92847
        ports:
        - name: http
          containerPort: 8000
          protocol: TCP
        resources:
          limits:
            nvidia.com/gpu: '1'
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
