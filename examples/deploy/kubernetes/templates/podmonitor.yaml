{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "halod.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      authorization: {credentials: {name: {{ .Release.Name }}-metrics, key: key}}
{{- end }}
