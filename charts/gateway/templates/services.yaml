{{- $service := include "noctaya-gateway.service" . }}
{{- $selector := include "noctaya-gateway.selector" (dict "service" $service "component" "gateway") | fromYaml }}
{{- $public := merge dict $selector (dict "serving.noctaya.io/llmservice" $service) }}
apiVersion: v1
kind: Service
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" . "name" $service "labels" $public "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
    - name: http
      port: {{ int64 .Values.service.port }}
      targetPort: 8080
      protocol: TCP
{{- with .Values.backend }}
{{- if .selector }}
{{- /* A number that is given as text is no port's name. */}}
{{- $targetPort := regexMatch "^[0-9]+$" (toString .targetPort) | ternary (int64 .targetPort) .targetPort }}
{{- $labels := dict "app.kubernetes.io/name" $service "serving.noctaya.io/llmservice" $service }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" $ "name" (printf "%s-backend" $service) "labels" $labels) | nindent 2 }}
spec:
  selector:
    {{- toYaml .selector | nindent 4 }}
  ports:
    - name: http
      port: 80
      targetPort: {{ toYaml $targetPort }}
      protocol: TCP
---
# The address of each ready Pod, for the gateway only.
apiVersion: v1
kind: Service
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" $ "name" (printf "%s-pods" $service) "labels" $labels) | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- toYaml .selector | nindent 4 }}
  ports:
    - name: backend
      port: {{ int64 .port }}
      targetPort: {{ toYaml $targetPort }}
      protocol: TCP
{{- end }}
{{- end }}
