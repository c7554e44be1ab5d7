{{- if or (include "halod.findsZone" .) (include "halod.needsMetricsKey" .) }}
{{- $name := printf "%s-prepare" .Release.Name }}
# What the init container of each pod needs. The node itself has no access to the API of Kubernetes.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}}
data:
  prepare.mjs: {{- .Files.Get "files/prepare.mjs" | toYaml | indent 1 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}}
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
  {{- if include "halod.needsMetricsKey" . }}
  - {apiGroups: [''], resources: [secrets], resourceNames: [{{ .Release.Name }}-metrics], verbs: [patch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- end }}
{{- if include "halod.needsMetricsKey" . }}
---
# For Prometheus and the autoscaler. Each pod that starts writes the credential into it, as `key`.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-metrics
  labels: {{- include "halod.labels" . | nindent 4 }}
{{- end }}
