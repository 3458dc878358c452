{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $service := include "noctaya-gateway.service" $ }}
{{- $aggregated := eq "true" (include "noctaya-gateway.aggregated" $) }}
{{- $gateways := include "noctaya-gateway.selector" (dict "service" $service "component" "gateway") | fromYaml }}
{{- $scaler := include "noctaya-gateway.selector" (dict "service" $service "component" "scaler") | fromYaml }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" $ "name" (printf "%s-gateway" $service) "labels" $gateways) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $gateways | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8080
          protocol: TCP
      {{- with .clientsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if $.Values.gateway.operationsPort }}
    - ports:
        - port: operations
          protocol: TCP
      {{- with .metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if not (or $aggregated $.Values.aggregateScaler.url) }}
    {{- include "noctaya-gateway.fromKeda" . | nindent 4 }}
    {{- end }}
{{- if $aggregated }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "noctaya-gateway.metadata" (dict "root" $ "name" (printf "%s-scaler" $service) "labels" $scaler) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $scaler | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 9091
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- toYaml $gateways | nindent 14 }}
    {{- include "noctaya-gateway.fromKeda" . | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
