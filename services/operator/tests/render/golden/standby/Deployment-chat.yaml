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
      maxSurge: 0
      maxUnavailable: 1
  progressDeadlineSeconds: 1200
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chat
        app.kubernetes.io/managed-by: noctaya
        serving.noctaya.io/llmservice: chat
        serving.noctaya.io/runtime: engine
        serving.noctaya.io/standby: 'true'
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: standby-locks
        image: example.com/engine:1
        command:
        - python3
        - -I
        - -S
        - -c
        - import os; os.chmod('/var/run/noctaya/standby-locks', 0o1777)
        env:
        - name: NVIDIA_VISIBLE_DEVICES
          value: void
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
          limits:
            cpu: '1'
            memory: 128Mi
        securityContext:
          runAsNonRoot: false
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: standby-locks
          mountPath: /var/run/noctaya/standby-locks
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
        command:
        - python3
        - -I
        - -S
        - /var/run/noctaya/standby/noctaya_supervisor.py
        - --engine
        - '{"host":"127.0.0.1","port":8000,"healthPath":"/health","sleep":{"method":"POST","path":"/sleep?level=1&mode=wait","answer":[]},"wake":{"method":"POST","path":"/wake_up","answer":[]},"isSleeping":{"method":"GET","path":"/is_sleeping","answer":["is_sleeping"]},"checks":[{"method":"POST","path":"/v1/completions","body":{"prompt":"The
          capital of France is","max_tokens":1,"temperature":0,"cache_salt":"{random}"},"answer":["choices",0,"text"]},{"method":"POST","path":"/v1/embeddings","body":{"input":"The capital of France is","cache_salt":"{random}"},"answer":["data",0,"embedding"]},{"method":"POST","path":"/invocations","body":{"prompt":"The
          capital of France is","max_tokens":1,"temperature":0,"cache_salt":"{random}"},"answer":["choices",0,"text"]},{"method":"POST","path":"/pooling","body":{"input":"The capital of France is","cache_salt":"{random}"},"answer":["data",0,"data"]}],"keyFlag":"--api-key","keyVariable":"VLLM_API_KEY","adminKeyFlag":"","device":{"id":"","command":["nvidia-smi","--query-gpu=uuid","--format=csv,noheader"],"nodes":"","selector":"CUDA_VISIBLE_DEVICES","selectorEnv":{"CUDA_DEVICE_ORDER":"PCI_BUS_ID"},"memoryCommand":["nvidia-smi","--id={id}","--query-gpu=memory.used","--format=csv,noheader,nounits"]},"startTimeout":600.0,"sleepTimeout":120.0,"wakeTimeout":60.0,"healthPeriod":10.0,"healthTimeout":5.0,"healthFailures":6,"settleSeconds":2.0,"quietSeconds":0.0}'
        - --policy
        - /var/run/noctaya/standby/policy.json
        - --locks
        - /var/run/noctaya/standby-locks
        - --listen
        - :8093
        - --
        - vllm
        - serve
        args:
        - /cache/models/hf-3449d76f6cf58682
        - --served-model-name
        - org/model
        - --gpu-memory-utilization
        - '0.8'
        - --enable-sleep-mode
        - --middleware
        - noctaya_supervisor.Guard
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
        - name: VLLM_SERVER_DEV_MODE
          value: '1'
        - name: VLLM_USE_RUST_FRONTEND
          value: '0'
        ports:
        - name: http
          containerPort: 8000
          protocol: TCP
        - containerPort: 8093
          protocol: TCP
        resources:
          requests:
            memory: 32Gi
          limits:
            memory: 32Gi
            nvidia.com/gpu.shared: '1'
        readinessProbe:
          httpGet:
            path: /readyz
            port: 8093
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 10
        startupProbe:
          httpGet:
            path: /livez
            port: 8093
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 60
        lifecycle:
          preStop:
            exec:
              command:
              - /bin/sh
              - -c
              - "connected() {\n  [ -r /proc/net/tcp ] || return 0\n  case $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null) in\n    \"\" | *:1F40\\ ????????:????\\ 0[1348]\\ * | *:1F40\\ ????????????????????????????????:????\\\
                \ 0[1348]\\ *) return 0 ;;\n  esac\n  return 1\n}\nsleep 2\nleft=118\nwhile [ $left -gt 0 ] && { connected || connected; }; do\n  sleep 1\n  left=$((left - 1))\ndone\n"
        securityContext:
          allowPrivilegeEscalation: false
        volumeMounts:
        - name: dshm
          mountPath: /dev/shm
        - name: model-cache
          mountPath: /cache
        - name: standby
          mountPath: /var/run/noctaya/standby
          readOnly: true
        - name: standby-locks
          mountPath: /var/run/noctaya/standby-locks
        livenessProbe:
          httpGet:
            path: /livez
            port: 8093
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
      terminationGracePeriodSeconds: 122
      volumes:
      - name: dshm
        emptyDir:
          medium: Memory
      - name: model-cache
        persistentVolumeClaim:
          claimName: chat-cache
      - name: standby
        configMap:
          name: chat-standby
      - name: standby-locks
        hostPath:
          path: /var/lib/noctaya/standby
          type: DirectoryOrCreate
