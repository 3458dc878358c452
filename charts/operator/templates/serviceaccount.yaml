{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "noctaya.serviceAccount" . | toYaml }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "noctaya.labels" (dict "root" . "component" "controller-manager") | nindent 4 }}
  {{- with include "noctaya.annotations" (list .Values.serviceAccount.annotations .Values.commonAnnotations) }}
  {{- . | nindent 2 }}
  {{- end }}
{{- end }}
