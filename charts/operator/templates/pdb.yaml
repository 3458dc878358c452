{{- if and .Values.operator.podDisruptionBudget.enabled (gt (int64 .Values.operator.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "noctaya.manager" . }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "noctaya.labels" (dict "root" . "component" "controller-manager") | nindent 4 }}
  {{- with include "noctaya.annotations" (list .Values.commonAnnotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "noctaya.selector" . | nindent 6 }}
{{- end }}
