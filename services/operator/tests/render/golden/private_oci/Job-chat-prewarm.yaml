# CreateOnce, ApplyPrewarmJob
apiVersion: batch/v1
kind: Job
metadata:
  name: chat-prewarm
  namespace: team
  labels:
    app.kubernetes.io/name: chat
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmservice: chat
  annotations:
    serving.noctaya.io/create-once-hash: data-85aefc10c803dc093fae92c26a96f9d7fb4f1a8dee225e7494518444afc41912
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
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
        fsGroupChangePolicy: OnRootMismatch
      tolerations:
      - key: nvidia.com/gpu
        operator: Exists
        effect: NoSchedule
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/managed-by: noctaya
                serving.noctaya.io/llmservice: chat
              matchExpressions:
              - key: serving.noctaya.io/per-replica
                operator: DoesNotExist
            topologyKey: kubernetes.io/hostname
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
      - name: registry-auth
        image: example.com/prewarm:1
        command:
        - noctaya-prewarm
        args:
        - registry-auth
        - --config
        - /var/run/noctaya/registry-auth/config.json
        - --source
        - oci://registry.example.com:5000/models/tiny@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        - --output
        - /var/run/noctaya/registry-login/config.json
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
        - name: oci-registry-auth
          mountPath: /var/run/noctaya/registry-auth
          readOnly: true
        - name: oci-registry-login
          mountPath: /var/run/noctaya/registry-login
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
        - --config
        - /var/run/noctaya/registry-login/config.json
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
        env:
        - name: NOCTAYA_PREWARM_CA_FILE
          value: /var/run/noctaya/registry-ca/ca.crt
        volumeMounts:
        - name: oci-staging
          mountPath: /staging/model
        - name: oci-registry-login
          mountPath: /var/run/noctaya/registry-login
          readOnly: true
        - name: oci-registry-ca
          mountPath: /var/run/noctaya/registry-ca
          readOnly: true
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
        - name: SSL_CERT_FILE
          value: /var/run/noctaya/registry-ca/ca.crt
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
        - --from-registry-config
        - /var/run/noctaya/registry-login/config.json
        volumeMounts:
        - name: oci-staging
          mountPath: /staging/model
        - name: oci-registry-login
          mountPath: /var/run/noctaya/registry-login
          readOnly: true
        - name: oci-registry-ca
          mountPath: /var/run/noctaya/registry-ca
          readOnly: true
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
        persistentVolumeClaim:
          claimName: chat-cache
      - name: tmp
        emptyDir: {}
      - name: oci-staging
        emptyDir:
          sizeLimit: 50Gi
      - name: oci-registry-auth
        secret:
          secretName: registry
          defaultMode: 288
          items:
          - key: .dockerconfigjson
            path: config.json
      - name: oci-registry-ca
        secret:
          secretName: registry
          defaultMode: 288
          items:
          - key: ca.crt
            path: ca.crt
          optional: true
      - name: oci-registry-login
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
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
