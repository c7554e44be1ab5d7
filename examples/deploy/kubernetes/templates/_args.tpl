{{- /* The arguments that the values add to `halod start`, as {args: [...]}. */}}
{{- define "halod.given" -}}
{{- $args := list }}
{{- range $name, $value := .Values.options }}
{{- range $each := kindIs "slice" $value | ternary $value (list $value) }}
{{- /* toJson, because a million would become 1e+06 */}}
{{- $text := kindIs "string" $each | ternary $each (toJson $each) }}
{{- /* only this switch is on by default */}}
{{- if eq $name "console" }}{{ if eq $text "false" }}{{ $args = append $args "--no-console" }}{{ end }}
{{- else if eq $text "true" }}{{ $args = append $args (print "--" $name) }}
{{- else if not (has $text (list "false" "null")) }}{{ $args = append $args (print "--" $name "=" $text) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson (dict "args" (concat $args (.Values.extraArgs | default list | toStrings))) }}
{{- end }}

{{- /* Takes a list of arguments and the name of an option. Returns its value, or else halod's default if the chart needs that. */}}
{{- define "halod.option" -}}
{{- $name := last . }}
{{- $defaults := dict "history-memory" "256MiB" "client-memory" "256MiB" "target-clients" 10000 "workers" 1 "copies" 3 "cluster" "default" "slots" 16384 }}
{{- $value := get $defaults $name }}
{{- $previous := "" }}
{{- range first . }}
{{- if hasPrefix (print "--" $name "=") . }}{{ $value = trimPrefix (print "--" $name "=") . }}{{ end }}
{{- if eq $previous (print "--" $name) }}{{ $value = . }}{{ end }}
{{- $previous = . }}
{{- end }}
{{- $value }}
{{- end }}

{{- /*
The secrets that nodes read from files. An option wins over the Secret. Nodes that check tokens in another way may have no token
secret, so they get it, if there is one, only as a variable.
*/}}
{{- define "halod.secretFiles" -}}
{{- $given := (include "halod.given" . | fromJson).args | join " " }}
{{- $keys := (lookup "v1" "Secret" .Release.Namespace (include "halod.secret" .)).data }}
{{- range $name := list "cluster-secret" "api-key" "token-secret" }}
{{- $key := print "HALOD_" ($name | upper | replace "-" "_") }}
{{- $others := eq $name "token-secret" | ternary "|token-jwks|auth-url" "" }}
{{- if and (not (regexMatch (print "--(insecure|" $name $others ")") $given)) (or (not $keys) (hasKey $keys $key)) }}
- --{{ $name }}-file=/secrets/{{ $key }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The zone reaches a node in a config file, so it cannot be looked up for a node that has a config file of its own. */}}
{{- define "halod.findsZone" -}}
{{- $given := (include "halod.given" . | fromJson).args | join " " }}
{{- if not (regexMatch "--(zone|config)\\b" $given) }}yes{{ end }}
{{- end }}

{{- define "halod.needsMetricsKey" -}}
{{ if or .Values.autoscaling.enabled .Values.podMonitor.enabled }}yes{{ end }}
{{- end }}

{{- define "halod.adminPort" -}}
{{ include "halod.option" (list (include "halod.given" . | fromJson).args "admin-port") }}
{{- end }}

{{- /* What every pod of the chart needs to find a machine and to pull its image. */}}
{{- define "halod.placement" }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
