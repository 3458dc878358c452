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
  progressDeadlineSeconds: 2400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chat
        app.kubernetes.io/managed-by: noctaya
        serving.noctaya.io/llmservice: chat
        serving.noctaya.io/runtime: engine
      annotations:
        scheduling.volcano.sh/queue-name: models
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        gpu: a100
      tolerations:
      - key: gpu
        operator: Exists
        effect: NoSchedule
      schedulerName: volcano
      imagePullSecrets:
      - name: pull
      - name: other
      initContainers:
      - name: wait-for-prewarm
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - wait
        - --marker
        - /cache/models/modelscope-288b166437f060b5/.noctaya-ready
        - --source
        - modelscope://org/model@v2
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
        command:
        - engine
        args:
        - /cache/models/modelscope-288b166437f060b5
        - --served-model-name
        - org/model
        - --name=team/chat
        env:
        - name: HF_TOKEN
          valueFrom:
            secretKeyRef:
              name: hub
              key: token
        - name: LOGS
          value: chat
        - name: HF_HUB_OFFLINE
          value: '1'
        - name: TRANSFORMERS_OFFLINE
          value: '1'
        - name: HF_MODULES_CACHE
          value: /tmp/hf-modules
        - name: MODELSCOPE_OFFLINE
          value: '1'
        - name: HF_HOME
          value: /cache/hf
        - name: MODELSCOPE_CACHE
          value: /cache/modelscope
        - name: VLLM_ENGINE_READY_TIMEOUT_S
          value: '1800'
        ports:
        - name: api
          containerPort: 9000
          protocol: TCP
        resources:
          requests:
            cpu: '8'
            memory: 32Gi
          limits:
            memory: 32Gi
            nvidia.com/gpu: '2'
        readinessProbe:
          httpGet:
            path: /ready
            port: api
          periodSeconds: 5
        startupProbe:
          httpGet:
            path: /ready
            port: api
          failureThreshold: 180
        livenessProbe:
          httpGet:
            path: /live
            port: 9000
          failureThreshold: 6
        lifecycle:
          preStop:
            exec:
              command:
              - /bin/sh
              - -c
              - "connected() {\n  [ -r /proc/net/tcp ] || return 0\n  case $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null) in\n    \"\" | *:2328\\ ????????:????\\ 0[1348]\\ * | *:2328\\ ????????????????????????????????:????\\\
                \ 0[1348]\\ *) return 0 ;;\n  esac\n  return 1\n}\nsleep 2\nleft=0\nwhile [ $left -gt 0 ] && { connected || connected; }; do\n  sleep 1\n  left=$((left - 1))\ndone\n"
        securityContext:
          allowPrivilegeEscalation: false
        volumeMounts:
        - name: dshm
          mountPath: /dev/shm
        - name: model-cache
          mountPath: /cache
          readOnly: true
      terminationGracePeriodSeconds: 120
      volumes:
      - name: dshm
        emptyDir:
          medium: Memory
      - name: model-cache
        persistentVolumeClaim:
          claimName: chat-cache
