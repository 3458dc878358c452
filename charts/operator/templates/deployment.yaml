{{- include "noctaya.checks" . -}}
{{- $operator := .Values.operator -}}
{{- $selector := include "noctaya.selector" . | fromYaml -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "noctaya.manager" . }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "noctaya.labels" (dict "root" . "component" "controller-manager" "labels" $operator.labels) | nindent 4 }}
  {{- with include "noctaya.annotations" (list $operator.annotations .Values.commonAnnotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  replicas: {{ int64 $operator.replicas }}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  {{- if not $operator.leaderElect }}
  # Two operators would both write.
  strategy:
    type: Recreate
  {{- end }}
  template:
    metadata:
      labels:
        {{- toYaml (merge dict $selector ($operator.podLabels | default dict) (.Values.commonLabels | default dict)) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: manager
        {{- with merge dict ($operator.podAnnotations | default dict) (.Values.commonAnnotations | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      enableServiceLinks: false
      serviceAccountName: {{ include "noctaya.serviceAccount" . | toYaml }}
      {{- with include "noctaya.imagePullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if and (include "noctaya.tracesVolume" .) (not (include "noctaya.platformUsers" .)) }}
        # It reads the mounted Secret as this group.
        fsGroup: 65532
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
      {{- include "noctaya.placementOffAccelerators" (dict "values" $operator "selector" $selector) | nindent 6 }}
      # Running passes end and the Lease is released well within.
      terminationGracePeriodSeconds: 10
      containers:
        - name: manager
          image: {{ include "noctaya.startableImage" (dict "root" . "name" .Values.image.operator) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # So `noctaya doctor` sees when the image is for another processor.
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - --leader-elect={{ $operator.leaderElect }}
            - --health-probe-bind-address=:8081
            - --metrics-bind-address={{ .Values.metrics.enabled | ternary ":8080" "0" }}
            - --gateway-image={{ include "noctaya.image" (dict "root" . "name" .Values.image.gateway) }}
            - --aggregate-scaler-image={{ include "noctaya.image" (dict "root" . "name" .Values.image.aggregateScaler) }}
            - --prewarm-image={{ include "noctaya.image" (dict "root" . "name" .Values.image.prewarmAgent) }}
            - --oras-image={{ include "noctaya.image" (dict "root" . "name" .Values.image.oras) }}
            {{- with include "noctaya.secretNames" ((.Values.global).imagePullSecrets | default list) }}
            - --image-pull-secrets={{ . }}
            {{- end }}
            - --gateway-replicas={{ int64 .Values.gateway.replicas }}
            {{- with .Values.gateway.operationsPort }}
            - --gateway-operations-port={{ int64 . }}
            {{- end }}
            - --workers={{ int64 $operator.workers }}
            - --turns={{ $operator.turns }}
            {{- /* With --reuse-values from an earlier release, the value is absent. */}}
            {{- if eq (toString $operator.protectWork) "false" }}
            - --protect-work=false
            {{- end }}
            {{- if $operator.singleTenant }}
            - --single-tenant
            {{- end }}
            {{- if include "noctaya.platformUsers" . }}
            - --platform-users
            {{- end }}
            {{- $keys := (.Values.commonMetadata).allowedKeys }}
            {{- if and (kindIs "slice" $keys) (not (has "*" $keys)) }}
            - --allowed-metadata-keys={{ join "," $keys }}
            {{- end }}
            {{- $templates := .Values.podTemplates | default dict }}
            - --allow-pod-templates={{ $templates.allow | default "runtimes" }}
            {{- range $pod := list "gateway" "scaler" "prewarm" }}
            {{- with get $templates $pod }}
            {{- /* The kubelet would expand $(NAME) and $$ in an argument. */}}
            - {{ printf "--%s-pod-template=%s" $pod (toJson . | replace "$" "\\u0024") | quote }}
            {{- end }}
            {{- end }}
            - --log-level={{ $operator.logLevel }}
            {{- if and .Values.tracing.endpoint .Values.tracing.headersSecret }}
            - --traces-headers-secret={{ .Values.tracing.headersSecret }}
            {{- end }}
            {{- with .Values.namespaces }}
            - --namespaces={{ join "," (uniq .) }}
            {{- end }}
            {{- with $operator.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- $tracing := include "noctaya.tracing" . }}
          {{- if or $tracing $operator.extraEnv }}
          env:
            {{- with $tracing }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with $operator.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          ports:
            - name: health
              containerPort: 8081
              protocol: TCP
            {{- if .Values.metrics.enabled }}
            - name: metrics
              containerPort: 8080
              protocol: TCP
            {{- end }}
          startupProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            initialDelaySeconds: 5
            periodSeconds: 10
            timeoutSeconds: 5
          {{- with $operator.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "noctaya.restrictedContainer" . | nindent 12 }}
          {{- with include "noctaya.tracesMount" . }}
          volumeMounts:
            {{- . | nindent 12 }}
          {{- end }}
      {{- with include "noctaya.tracesVolume" . }}
      volumes:
        {{- . | nindent 8 }}
      {{- end }}
