{{/*
The label of all objects, and the selector of the pods. It holds the name of the release, so that
releases in one namespace select only their own pods. Kubernetes cannot change it later.
*/}}
{{- define "driftless.labels" -}}
{app.kubernetes.io/name: {{ .Release.Name | quote }}}
{{- end }}

{{- define "driftless.secretName" -}}
{{ .Values.secretName | default .Release.Name | quote }}
{{- end }}

{{/*
The service account of the pods, or nothing. Like all values that older charts lack, it may be
missing: `helm upgrade --reuse-values` takes no new defaults.
*/}}
{{- define "driftless.serviceAccount" -}}
{{- with .Values.serviceAccount }}
{{- .name | default (empty .create | ternary "" $.Release.Name) }}
{{- end }}
{{- end }}

{{/*
The addresses at which a node looks for its cluster. They stay the same beyond three nodes, so that
scaling restarts no pod. A single founder needs the others too, in case it loses its disk.
*/}}
{{- define "driftless.peers" -}}
{{- $peers := list }}
{{- range until (max .Values.founders (min .Values.replicas 3) | int) }}
{{- $peers = printf "%s-%d.%s-nodes:16379" $.Release.Name (add1 .) $.Release.Name | append $peers }}
{{- end }}
{{- join "," $peers }}
{{- end }}

{{/*
Not empty if each node gets the zone of its machine. Pods that are not spread get none, because a
pod that is alone in its zone holds a replica of every partition.
*/}}
{{- define "driftless.tellsZones" -}}
{{- $settings := .Values.settings | default dict }}
{{- $isPrimary := has (toString $settings.primary | lower) (list "true" "t" "yes" "y" "on" "1") }}
{{- $isChosen := or $settings.zone $settings.zones $isPrimary (hasKey $settings "machine-zone") }}
{{- if not (or $isChosen (eq (toString .Values.zoneSpread) "none")) }}true{{ end }}
{{- end }}

{{/* A value as the text of a variable. Kubernetes would expand $(NAME), and Helm print 1e+06. */}}
{{- define "driftless.text" -}}
{{ kindIs "string" . | ternary . (toJson .) | replace "$" "$$" | quote }}
{{- end }}

{{/* The action of a probe, from a list of the values and a path. */}}
{{- define "driftless.probe" -}}
{{- $tls := (first .).tls }}
{{- $path := last . }}
{{- if not $tls.clientCertificates -}}
httpGet: {path: {{ quote $path }}, port: http{{ if $tls.secretName }}, scheme: HTTPS{{ end }}}
{{- else if eq $path "/health/live" -}}
tcpSocket: {port: http}
{{- else -}}
exec: {command: [/usr/local/bin/driftless, health]}
{{- end }}
{{- end }}

{{/* The bytes of a quantity of Kubernetes, such as 512Mi. Anything else gives 0. */}}
{{- define "driftless.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $text := toString . }}
{{- mulf (regexFind "^[0-9.]+" $text | float64) (regexReplaceAll "^[0-9.]+" $text "" | get $units | float64) }}
{{- end }}
