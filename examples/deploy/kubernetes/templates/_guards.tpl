{{- /* Refuses an upgrade that the installed cluster would not survive. `helm template` and Argo CD cannot check this. */}}
{{- define "halod.guards" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $args := (include "halod.given" . | fromJson).args }}
{{- range dig "spec" "template" "spec" "containers" list $installed }}
{{- if eq .name "halod" }}
{{- $before := .args | default list }}

{{- range $name := list "history" "history-bytes" "history-age" "history-memory" "channels" }}
{{- $flag := print "--" $name "[= ]" }}
{{- if and (regexMatch $flag (join " " $before)) (not (regexMatch $flag (join " " $args))) }}
{{- fail (printf "This upgrade would reset options.%s, which can delete messages. Repeat your earlier values, or set the option to its default. See \"Upgrading\" in docs/kubernetes.md." $name) }}
{{- end }}
{{- end }}

{{- if and (dig "status" "replicas" 0 $installed) (or $.Values.autoscaling.enabled (int $.Values.replicas)) }}
{{- $stopFirst := "needs all nodes to be stopped first. See \"Stopping all nodes\" in docs/kubernetes.md." }}
{{- if ne (include "halod.quorum" $before) (include "halod.quorum" $args) }}
{{- fail (print "A change of copies or acks " $stopFirst) }}
{{- end }}
{{- range $name := list "cluster" "slots" }}
{{- $value := include "halod.option" (list $before $name) }}
{{- if ne $value (include "halod.option" (list $args $name)) }}
{{- fail (printf "options.%s must remain %s, because the running nodes and their volumes depend on it." $name $value) }}
{{- end }}
{{- end }}
{{- if ne (empty .command) (empty $.Values.maintenance) }}
{{- fail (print "A change of maintenance " $stopFirst) }}
{{- end }}
{{- end }}

{{- $needed := include "halod.diskNeeded" $args | int }}
{{- $size := include "halod.volumeInstalled" $ }}
{{- if and $size (gt $needed (max (include "halod.diskNeeded" $before) (include "halod.mebibytes" (list $size 1000)) | int)) }}
{{- fail (printf "This history-memory needs volumes of %dMi, and they have %s. See \"Larger volumes\" in docs/kubernetes.md." $needed $size) }}
{{- end }}

{{- end }}
{{- end }}
{{- end }}

{{- /* The copies and acks of a node with these arguments. */}}
{{- define "halod.quorum" -}}
{{- $copies := include "halod.option" (list . "copies") }}
{{- $copies }} {{ include "halod.option" (list . "acks") | default (min 2 $copies) }}
{{- end }}
