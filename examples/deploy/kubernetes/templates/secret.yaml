{{- if not .Values.existingSecret }}
{{- if not (include "halod.seesCluster" .) }}
{{- fail "Set existingSecret to the name of a Secret with HALOD_CLUSTER_SECRET, HALOD_API_KEY and HALOD_TOKEN_SECRET. Without access to the cluster (helm template, Argo CD) the chart would create new secrets each time, and new pods could not join the old ones." }}
{{- end }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace .Release.Name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
  # The volumes outlive the release, and so do the keys and tokens that apps hold.
  annotations: {helm.sh/resource-policy: keep}
type: Opaque
data:
  {{- range $name := list "HALOD_CLUSTER_SECRET" "HALOD_API_KEY" "HALOD_TOKEN_SECRET" }}
  {{ $name }}: {{ get $old $name | default (randAlphaNum 48 | b64enc) }}
  {{- end }}
{{- end }}
