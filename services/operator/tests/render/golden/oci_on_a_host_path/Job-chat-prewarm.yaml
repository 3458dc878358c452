# CreateOnce, ApplyPrewarmJob
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  namespace: team-a
  labels:
    app.kubernetes.io/name: chat
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmservice: chat
  annotations:
    serving.noctaya.io/create-once-hash: data-594594b5287098d14cf5f6cc2e6896df8e99f09578088f085ad6ea68e4007c2a
    serving.noctaya.io/model-source: oci://registry.example.com:5000/models/tiny@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
spec:
  backoffLimit: 4
  activeDeadlineSeconds: 43800
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chat-prewarm
        app.kubernetes.io/managed-by: noctaya
        serving.noctaya.io/llmservice: chat
        sidecar.istio.io/inject: 'false'
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - key: nvidia.com/gpu
        operator: Exists
        effect: NoSchedule
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - key: nvidia.com/gpu.present
                operator: Exists
          - weight: 100
            preference:
              matchExpressions:
              - key: cloud.google.com/gke-accelerator
                operator: Exists
          - weight: 100
            preference:
              matchExpressions:
              - key: karpenter.k8s.aws/instance-gpu-name
                operator: Exists
          - weight: 100
            preference:
              matchExpressions:
              - key: kubernetes.azure.com/accelerator
                operator: Exists
      initContainers:
      - name: fetch-oci-manifest
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - check-manifest
        - --source
        - oci://registry.example.com:5000/models/tiny@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        - --layout
        - /staging/model
        - --output
        - /staging/model/.noctaya-manifest.json
        - --room
        - 50Gi
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
          limits:
            cpu: '1'
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: oci-staging
          mountPath: /staging/model
      - name: pull-progress
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - follow-pull
        - --layout
        - /staging/model
        - --manifest
        - /staging/model/.noctaya-manifest.json
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
          limits:
            cpu: '1'
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        restartPolicy: Always
        env:
        - name: NOCTAYA_PREWARM_LISTEN_ADDR
          value: :8081
        ports:
        - name: pull
          containerPort: 8081
          protocol: TCP
        volumeMounts:
        - name: oci-staging
          mountPath: /staging/model
          readOnly: true
      - name: pull-oci-model
        image: example.com/oras:1
        env:
        - name: HOME
          value: /
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            cpu: '2'
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        args:
        - cp
        - --no-tty
        - --to-oci-layout
        - registry.example.com:5000/models/tiny@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        - /staging/model:artifact
        volumeMounts:
        - name: oci-staging
          mountPath: /staging/model
      containers:
      - name: prewarm
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - stage
        - --from
        - /staging/model
        - --source
        - oci://registry.example.com:5000/models/tiny@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        - --target
        - /cache/oci/sha256-0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        - --marker
        - /cache/oci/sha256-0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef/.noctaya-ready
        env: []
        ports:
        - name: http
          containerPort: 8080
          protocol: TCP
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            cpu: '2'
            memory: 1Gi
        livenessProbe:
          httpGet:
            path: /healthz
            port: 8080
          initialDelaySeconds: 10
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 6
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: model-cache
          mountPath: /cache
        - name: tmp
          mountPath: /tmp
        - name: oci-staging
          mountPath: /staging/model
          readOnly: true
      volumes:
      - name: model-cache
        hostPath:
          path: /var/lib/noctaya/cache/team-a_chat
          type: DirectoryOrCreate
      - name: tmp
        emptyDir: {}
      - name: oci-staging
        emptyDir:
          sizeLimit: 50Gi
  podFailurePolicy:
    rules:
    - action: FailJob
      onExitCodes:
        operator: In
        values:
        - 14
    - action: Ignore
      onPodConditions:
      - type: DisruptionTarget
        status: 'True'
