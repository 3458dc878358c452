{{- /* The rules are in _rights.tpl, generated from the operator's own list. */ -}}
{{- if .Values.rbac.create }}
{{- $root := . }}
{{- $labels := include "noctaya.labels" (dict "root" . "component" "controller-manager") }}
{{- $annotations := include "noctaya.annotations" (list .Values.commonAnnotations) }}
{{- $role := printf "%s-manager-role" (include "noctaya.fullname" .) }}
{{- $binding := printf "%s-manager-rolebinding" (include "noctaya.fullname" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
rules:
  {{- include "noctaya.rights.cluster" . | nindent 2 }}
  {{- if not .Values.namespaces }}
  {{- include "noctaya.rights.namespaces" . | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $binding }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $role }}
subjects:
  {{- include "noctaya.subject" . | nindent 2 }}
{{- range uniq (.Values.namespaces | default list) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ . | toYaml }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
rules:
  {{- include "noctaya.rights.namespaces" $root | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $binding }}
  namespace: {{ . | toYaml }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $role }}
subjects:
  {{- include "noctaya.subject" $root | nindent 2 }}
{{- end }}
{{- $own := dict "kept-images" (include "noctaya.rights.keptImages" .) }}
{{- if .Values.operator.leaderElect }}
{{- $_ := set $own "leader-election" (include "noctaya.rights.leaderElection" .) }}
{{- end }}
{{- range $name, $rights := $own }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "noctaya.fullname" $root }}-{{ $name }}
  namespace: {{ $root.Release.Namespace | toYaml }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
rules:
  {{- $rights | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "noctaya.fullname" $root }}-{{ $name }}
  namespace: {{ $root.Release.Namespace | toYaml }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $annotations }}
  {{- . | nindent 2 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "noctaya.fullname" $root }}-{{ $name }}
subjects:
  {{- include "noctaya.subject" $root | nindent 2 }}
{{- end }}
{{- end }}

{{- define "noctaya.subject" -}}
- kind: ServiceAccount
  name: {{ include "noctaya.serviceAccount" . | toYaml }}
  namespace: {{ .Release.Namespace | toYaml }}
{{- end -}}

{{- /* Not empty with several gateways, and in the upgrade back to one, after which their Secrets are deleted. */ -}}
{{- define "noctaya.readsSecrets" -}}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "noctaya.manager" .) | default dict -}}
{{- $before := toJson $running.spec | regexFind "--gateway-replicas=[0-9]+" | trimPrefix "--gateway-replicas=" -}}
{{- if gt (max (int64 .Values.gateway.replicas) (atoi $before)) 1 }}true{{ end -}}
{{- end -}}
