{{- if .Values.serviceMonitor.enabled }}
{{- $service := include "noctaya-gateway.service" . }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" . "name" (printf "%s-gateway" $service) "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  namespaceSelector:
    matchNames: [{{ .Release.Namespace | toYaml }}]
  selector:
    matchLabels:
      serving.noctaya.io/gateway: {{ $service | toYaml }}
      serving.noctaya.io/llmservice: {{ $service | toYaml }}
  endpoints:
    - port: http
      path: /metrics
      {{- with .Values.serviceMonitor.interval }}
      interval: {{ . | toYaml }}
      {{- end }}
      relabelings:
        - sourceLabels: [__meta_kubernetes_service_label_serving_noctaya_io_llmservice]
          targetLabel: llmservice
        {{- if .Values.gateway.operationsPort }}
        - sourceLabels: [__address__, __meta_kubernetes_pod_annotation_serving_noctaya_io_operations_port]
          regex: (.+):\d+;(\d+)
          replacement: $1:$2
          targetLabel: __address__
        {{- end }}
{{- end }}
