{{/* Whether an aggregate scaler of this release sums the demand of several gateways. Takes the context; "true" or "". */}}
{{- define "noctaya-gateway.aggregated" -}}
{{- if and (gt (int64 .Values.gateway.replicas) 1) (not .Values.aggregateScaler.url) -}}true{{- end -}}
{{- end -}}

{{/* What the schema can't say about values: combinations. */}}
{{- define "noctaya-gateway.checks" -}}
{{- include "noctaya-gateway.demandChecks" . -}}
{{- $operations := int64 .Values.gateway.operationsPort -}}
{{- if and $operations (or (lt $operations 1024) (eq $operations 8080) (eq $operations 9090)) -}}
{{- fail "gateway.operationsPort must be 0, or a port from 1024 other than 8080 and 9090, which gateways use for clients and KEDA." -}}
{{- end -}}
{{- $backend := .Values.backend -}}
{{- if and $backend.url $backend.selector -}}
{{- fail "backend.url and backend.selector exclude each other: either a Service is there already, or the chart makes it for the Pods with those labels." -}}
{{- end -}}
{{- if not (or $backend.url $backend.selector) -}}
{{- fail "backend.selector or backend.url is required: the labels of the Pods that serve the model, or the address of a Service in front of them." -}}
{{- end -}}
{{- if and $backend.endpoints (not $backend.url) -}}
{{- fail "backend.endpoints belongs to backend.url: with backend.selector the gateway finds the Pods by itself." -}}
{{- end -}}
{{- if and .Values.scaling.enabled (not .Values.aggregateScaler.url) (not $backend.name) -}}
{{- fail "backend.name is required: the Deployment or StatefulSet that KEDA scales (or scaling.enabled=false)." -}}
{{- end -}}
{{- if and .Values.aggregateScaler.url (not .Values.demandAuth.existingSecret) -}}
{{- fail "demandAuth.existingSecret is required with aggregateScaler.url: the Secret with the token that this aggregate scaler takes." -}}
{{- end -}}
{{- if and .Values.authentication.secretName (not .Values.authentication.secretKey) -}}
{{- fail "authentication.secretKey is required with authentication.secretName: the key of the Secret that holds the API keys." -}}
{{- end -}}
{{- if and .Release.IsUpgrade (not .Values.authentication.secretName) (not .Values.authentication.removeKeys) -}}
{{- /* Helm forgets the values of the last upgrade as soon as it is given any. */ -}}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-gateway" (include "noctaya-gateway.service" .)) -}}
{{- range dig "spec" "template" "spec" "volumes" list $live -}}
{{- if eq .name "client-auth" -}}
{{- fail (printf "authentication.secretName is missing, but the running gateway asks for API keys. Keep them with authentication.secretName=%s, or open the service to everybody with authentication.removeKeys=true." (.secret).secretName) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
