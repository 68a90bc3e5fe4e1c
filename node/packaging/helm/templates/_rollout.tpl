{{/*
The ordinals of the pods that an upgrade finds and keeps, as JSON with the lists `ready` and
`unready`. Both are empty if Helm cannot ask the cluster, or no rollout will follow.
*/}}
{{- define "driftless.pods" -}}
{{- $ready := list }}
{{- $unready := list }}
{{- if and .Release.IsUpgrade (ne (toString .Values.updateStrategy) "OnDelete") }}
  {{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 }}
  {{- range $ordinal := untilStep 1 (min $running .Values.replicas | add1 | int) 1 }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $.Release.Name $ordinal) }}
    {{- $isReady := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
    {{- end }}
    {{- if and $isReady (not $pod.metadata.deletionTimestamp) }}
      {{- $ready = append $ready $ordinal }}
    {{- else }}
      {{- $unready = append $unready $ordinal }}
    {{- end }}
  {{- end }}
{{- end }}
{{- dict "ready" $ready "unready" $unready | toJson }}
{{- end }}

{{/*
Kubernetes replaces pods from the last to the first, and does not look at those further down. So it
would stop a ready pod while an earlier one is down, and with it the majority.
*/}}
{{- define "driftless.checkRollout" -}}
{{- $pods := include "driftless.pods" . | fromJson }}
{{- if and $pods.ready $pods.unready (lt (first $pods.unready | int) (last $pods.ready | int)) }}
  {{- $pod := printf "%s-%d" .Release.Name (first $pods.unready | int) }}
  {{- fail (printf "pod %s is not ready, and a rollout would stop another one. Wait for it. If it needs this upgrade, add --set updateStrategy=OnDelete and delete the pod" $pod) }}
{{- end }}
{{- end }}
