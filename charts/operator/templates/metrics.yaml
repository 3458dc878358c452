{{- if .Values.metrics.enabled }}
{{- $service := .Values.metrics.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "noctaya.metricsService" . }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "noctaya.labels" (dict "root" . "component" "controller-manager" "labels" $service.labels) | nindent 4 }}
  {{- with include "noctaya.annotations" (list $service.annotations .Values.commonAnnotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  selector:
    {{- include "noctaya.selector" . | nindent 4 }}
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
      protocol: TCP
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "noctaya.manager" $ }}
  namespace: {{ .namespace | default $.Release.Namespace | toYaml }}
  labels:
    {{- include "noctaya.labels" (dict "root" $ "component" "controller-manager" "labels" .labels) | nindent 4 }}
  {{- with include "noctaya.annotations" (list $.Values.commonAnnotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  namespaceSelector:
    matchNames: [{{ $.Release.Namespace | toYaml }}]
  selector:
    matchLabels:
      {{- include "noctaya.selector" $ | nindent 6 }}
  endpoints:
    - port: metrics
      path: /metrics
      honorLabels: true # a series has the namespace of the service that it is about
      {{- with .interval }}
      interval: {{ . | toYaml }}
      {{- end }}
      {{- with .scrapeTimeout }}
      scrapeTimeout: {{ . | toYaml }}
      {{- end }}
      {{- with .relabelings }}
      relabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .metricRelabelings }}
      metricRelabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
