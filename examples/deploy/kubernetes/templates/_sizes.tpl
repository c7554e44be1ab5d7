{{- /* A size in MiB, rounded up. Takes a text and the bytes that its unit has if it is a single letter: 1024 for halod, 1000 for Kubernetes. */}}
{{- define "halod.mebibytes" -}}
{{- $text := first . | toString | trim | lower }}
{{- $unit := regexFind "[a-z]*$" $text }}
{{- $base := contains "i" $unit | ternary 1024 (hasSuffix "b" $unit | ternary 1000 (last .)) }}
{{- $bytes := trimSuffix $unit $text | trim | float64 }}
{{- range until (get (dict "k" 1 "m" 2 "g" 3 "t" 4) (trunc 1 $unit) | int) }}{{ $bytes = mulf $bytes $base }}{{ end }}
{{- divf $bytes 1048576 | ceil | int }}
{{- end }}

{{- /* The MiB of disk for these arguments. A directory needs 2.5 times --history-memory; the rest is for the file system. */}}
{{- define "halod.diskNeeded" -}}
{{- $history := include "halod.mebibytes" (list (include "halod.option" (list . "history-memory")) 1024) }}
{{- addf 64 (mulf 2.75 $history (include "halod.option" (list . "workers"))) | ceil | int }}
{{- end }}

{{- /* The size for new volumes. */}}
{{- define "halod.volumeWanted" -}}
{{- $needed := include "halod.diskNeeded" (include "halod.given" . | fromJson).args | int }}
{{- $isEnough := ge (include "halod.mebibytes" (list .Values.persistence.size 1000) | int) $needed }}
{{- $isEnough | ternary .Values.persistence.size (print (div (add $needed 1023) 1024) "Gi") }}
{{- end }}

{{- /* The size in the installed StatefulSet, which Kubernetes does not allow to change; empty if there is none. */}}
{{- define "halod.volumeInstalled" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- range dig "spec" "volumeClaimTemplates" list $installed }}{{ .spec.resources.requests.storage }}{{ end }}
{{- end }}

{{- /*
`resources`, with the memory of a full node by the formula in docs/sizing.md. The limit allows for twice the clients, because
a node takes over those of others. Clients count without TLS, which ends at the ingress: the probes need nodes that serve plain HTTP.
*/}}
{{- define "halod.resources" -}}
{{- $args := (include "halod.given" . | fromJson).args }}
{{- $history := include "halod.mebibytes" (list (include "halod.option" (list $args "history-memory")) 1024) }}
{{- $buffers := include "halod.mebibytes" (list (include "halod.option" (list $args "client-memory")) 1024) }}
{{- $clients := include "halod.mebibytes" (list (mul 8000 (include "halod.option" (list $args "target-clients"))) 1024) }}
{{- $workers := include "halod.option" (list $args "workers") }}
{{- $request := mul $workers (add 350 (div (mul 9 $history) 2) $buffers $clients) }}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- $requests := $resources.requests | default dict }}
{{- $limits := $resources.limits | default dict }}
{{- /* Kubernetes refuses a request above the limit, so a derived figure yields to one that is set. */}}
{{- $limit := max (add $request (mul $workers $clients)) (include "halod.mebibytes" (list ($requests.memory | default 0) 1000)) }}
{{- $_ := set $limits "memory" ($limits.memory | default (print (div (add $limit 1023) 1024) "Gi")) }}
{{- $fits := lt $request (include "halod.mebibytes" (list $limits.memory 1000) | int64) }}
{{- $_ = set $requests "memory" ($requests.memory | default ($fits | ternary (print $request "Mi") $limits.memory)) }}
{{- toYaml (set (set $resources "requests" $requests) "limits" $limits) }}
{{- end }}
