{{- define "halod.labels" -}}
{{ include "halod.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "halod.selector" -}}
app.kubernetes.io/name: halod
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "halod.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "halod.secret" -}}
{{ .Values.existingSecret | default .Release.Name }}
{{- end }}

{{- /*
Empty under `helm template`, where `lookup` finds nothing. The ConfigMap is missing only if the namespace is still to be created,
and a user who may create a namespace may also read one.
*/}}
{{- define "halod.seesCluster" -}}
{{ if or (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (lookup "v1" "Namespace" "" "default") }}yes{{ end }}
{{- end }}
