{{- include "noctaya-gateway.checks" . -}}
{{- $service := include "noctaya-gateway.service" . -}}
{{- $aggregated := eq "true" (include "noctaya-gateway.aggregated" .) -}}
{{- $reporting := or $aggregated .Values.aggregateScaler.url -}}
{{- $gateway := .Values.gateway -}}
{{- $backend := .Values.backend -}}
{{- $selector := include "noctaya-gateway.selector" (dict "service" $service "component" "gateway") | fromYaml -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" . "name" (printf "%s-gateway" $service) "labels" $selector "annotations" $gateway.annotations) | nindent 2 }}
spec:
  replicas: {{ int64 $gateway.replicas }}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  strategy:
    {{- include "noctaya-gateway.neverWithout" . | nindent 4 }}
  template:
    metadata:
      {{- $pod := deepCopy $gateway }}
      {{- with $gateway.operationsPort }}
      {{- $_ := set $pod "podAnnotations" (merge (dict "serving.noctaya.io/operations-port" (int64 . | toString)) ($gateway.podAnnotations | default dict)) }}
      {{- end }}
      {{- include "noctaya-gateway.podMetadata" (dict "root" . "labels" $selector "values" $pod) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- include "noctaya-gateway.restrictedPod" . | nindent 8 }}
      {{- with include "noctaya-gateway.imagePullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- include "noctaya-gateway.placementOffAccelerators" (dict "values" $gateway "selector" $selector) | nindent 6 }}
      containers:
        - name: gateway
          {{- include "noctaya-gateway.containerImage" (dict "root" . "name" .Values.image.gateway) | nindent 10 }}
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: NOCTAYA_BACKEND_URL
              value: {{ $backend.url | default (printf "http://%s-backend.%s.svc:80" $service .Release.Namespace) }}
            - name: NOCTAYA_LISTEN_ADDR
              value: ":8080"
            - name: NOCTAYA_MAX_QUEUE
              value: {{ int64 $gateway.maxQueue | quote }}
            {{- if $reporting }}
            - name: NOCTAYA_DEMAND_AGGREGATOR_URL
              value: {{ printf "%s/v1/demand" (.Values.aggregateScaler.url | default (printf "http://%s-scaler.%s.svc:9091" $service .Release.Namespace)) }}
            - name: NOCTAYA_GATEWAY_ID
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.uid
            {{- else }}
            - name: NOCTAYA_SCALER_LISTEN_ADDR
              value: ":9090"
            {{- end }}
            - name: NOCTAYA_ACTIVATION_TIMEOUT
              value: {{ $gateway.activationTimeout }}
            - name: NOCTAYA_COLDSTART_MODE
              value: {{ $gateway.coldStartMode }}
            - name: NOCTAYA_HEARTBEAT_INTERVAL
              value: {{ $gateway.heartbeatInterval }}
            {{- if not $gateway.heartbeats }}
            - name: NOCTAYA_HEARTBEATS
              value: "false"
            {{- end }}
            {{- if $gateway.progress }}
            - name: NOCTAYA_PROGRESS
              value: "true"
            {{- end }}
            {{- if ne ($gateway.streamUsage | default "auto") "auto" }}
            - name: NOCTAYA_STREAM_USAGE
              value: {{ $gateway.streamUsage }}
            {{- end }}
            {{- if ne ($gateway.stallTimeout | default "0s") "0s" }}
            - name: NOCTAYA_STALL_TIMEOUT
              value: {{ $gateway.stallTimeout }}
            {{- end }}
            {{- if ne $gateway.accessLog "cold" }}
            - name: NOCTAYA_ACCESS_LOG
              value: {{ $gateway.accessLog }}
            {{- end }}
            {{- with .Values.authentication.limits.requestsPerMinute }}
            - name: NOCTAYA_KEY_REQUESTS_PER_MINUTE
              value: {{ . | int64 | quote }}
            {{- end }}
            {{- with .Values.authentication.allowedAdminPaths }}
            - name: NOCTAYA_ALLOWED_ADMIN_PATHS
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with .Values.authentication.limits.concurrentRequests }}
            - name: NOCTAYA_KEY_CONCURRENT_REQUESTS
              value: {{ . | int64 | quote }}
            {{- end }}
            - name: NOCTAYA_SERVICE_NAME
              value: {{ $service | toYaml }}
            {{- with $backend.endpoints | default ($backend.selector | empty | ternary "" (printf "dns://%s-pods.%s.svc:%d" $service .Release.Namespace (int64 $backend.port))) }}
            - name: NOCTAYA_BACKEND_ENDPOINTS
              value: {{ . | toYaml }}
            {{- end }}
            - name: NOCTAYA_HEALTH_PATH
              value: {{ $backend.healthPath | quote }}
            - name: NOCTAYA_PUBLIC_SERVICE
              value: {{ $service }}.{{ .Release.Namespace }}.svc
            {{- $backlog := add 600 (include "noctaya-gateway.seconds" $gateway.activationTimeout | int64) }}
            - name: NOCTAYA_BACKLOG_TIMEOUT
              value: {{ $backlog }}s
            - name: NOCTAYA_DRAIN_TIMEOUT
              value: {{ $gateway.drainTimeout }}
            {{- $before := add 35 (include "noctaya-gateway.seconds" $gateway.drainTimeout | int64) }}
            {{- if and (not $reporting) (lt (include "noctaya-gateway.seconds" .Values.scaling.scaleDownStabilization | int64) $before) }}
            - name: NOCTAYA_PREDECESSOR_DRAIN
              value: {{ $before }}s
            {{- end }}
            - name: NOCTAYA_ACTIVATION_FAILURE_FILE
              value: /var/run/noctaya/activation/failure
            - name: NOCTAYA_PREWARMING_FILE
              value: /var/run/noctaya/activation/prewarming
            - name: NOCTAYA_LEAVING_REPLICAS_FILE
              value: /var/run/noctaya/activation/leaving-replicas
            {{- if $backend.apiKeySecret }}
            - name: NOCTAYA_ENGINE_API_KEY_FILE
              value: /var/run/noctaya/engine-auth/api-key
            {{- end }}
            {{- if .Values.authentication.secretName }}
            - name: NOCTAYA_CLIENT_API_KEY_FILE
              value: /var/run/noctaya/client-auth/api-key
            {{- end }}
            {{- if $reporting }}
            {{- include "noctaya-gateway.demandEnv" . | nindent 12 }}
            {{- else }}
            {{- with include "noctaya-gateway.tlsEnv" . }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- end }}
            {{- with $gateway.modelIds }}
            - name: NOCTAYA_MODEL_IDS
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with $gateway.tasks }}
            - name: NOCTAYA_TASKS
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with $gateway.corsOrigins }}
            - name: NOCTAYA_CORS_ORIGINS
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with $gateway.operationsPort }}
            - name: NOCTAYA_OPERATIONS_LISTEN_ADDR
              value: ":{{ int64 . }}"
            {{- end }}
            {{- with include "noctaya-gateway.moreEnv" (dict "root" . "values" $gateway) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
              protocol: TCP
            {{- if not $reporting }}
            - name: grpc
              containerPort: 9090
              protocol: TCP
            {{- end }}
            {{- with $gateway.operationsPort }}
            - name: operations
              containerPort: {{ int64 . }}
              protocol: TCP
            {{- end }}
          {{- with $gateway.resources | default (dict "requests" (dict "cpu" "10m" "memory" "80Mi") "limits" (dict "cpu" "1" "memory" "1Gi")) }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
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
            {{- include "noctaya-gateway.restrictedContainer" . | nindent 12 }}
          volumeMounts:
            - name: activation-failure
              mountPath: /var/run/noctaya/activation
              readOnly: true
            {{- if $backend.apiKeySecret }}
            - name: engine-auth
              mountPath: /var/run/noctaya/engine-auth
              readOnly: true
            {{- end }}
            {{- if .Values.authentication.secretName }}
            - name: client-auth
              mountPath: /var/run/noctaya/client-auth
              readOnly: true
            {{- end }}
            {{- if $reporting }}
            {{- include "noctaya-gateway.demandMount" . | nindent 12 }}
            {{- else }}
            {{- with include "noctaya-gateway.tlsMount" . }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- end }}
            {{- with include "noctaya-gateway.tracesMount" . }}
            {{- . | nindent 12 }}
            {{- end }}
      # Lame duck, backlog, drain budget, and a margin before SIGKILL.
      terminationGracePeriodSeconds: {{ max 30 (add 5 (include "noctaya-gateway.seconds" $gateway.drainTimeout | int64) 5) | add $backlog }}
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
        {{- with $backend.apiKeySecret }}
        - name: engine-auth
          secret:
            secretName: {{ . | toYaml }}
            defaultMode: 0440
            items:
              - key: api-key
                path: api-key
        {{- end }}
        {{- with .Values.authentication }}
        {{- if .secretName }}
        - name: client-auth
          secret:
            secretName: {{ .secretName | toYaml }}
            # If a required Secret or its entry is deleted, the kubelet leaves the old keys in a running Pod.
            optional: true
            defaultMode: 0440
            items:
              - key: {{ .secretKey | toYaml }}
                path: api-key
        {{- end }}
        {{- end }}
        {{- if $reporting }}
        {{- include "noctaya-gateway.demandVolume" . | nindent 8 }}
        {{- else }}
        {{- with include "noctaya-gateway.tlsVolume" . }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- end }}
        {{- with include "noctaya-gateway.tracesVolume" . }}
        {{- . | nindent 8 }}
        {{- end }}
