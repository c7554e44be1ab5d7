{{- if .Values.podMonitor.enabled }}
{{- $adminHost := include "halod.option" (list (include "halod.given" . | fromJson).args "admin-host") }}
{{- if and (include "halod.adminPort" .) (not $adminHost) }}
{{- fail "With admin-port, metrics are served on loopback only. For the PodMonitor, set options.admin-host to 0.0.0.0." }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "halod.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: {{ if include "halod.adminPort" . }}admin{{ else }}http{{ end }}
      authorization: {credentials: {name: {{ .Release.Name }}-metrics, key: key}}
{{- end }}
