{{/* Refuses values that do not fit together. values.schema.json checks each value by itself. */}}
{{- define "driftless.check" -}}
{{- $name := .Release.Name }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
  {{- fail "the name of the release names a Service: begin it with a letter, and use no dots" }}
{{- end }}
{{- if gt (printf "%s-999.%s-nodes.%s.svc" $name $name .Release.Namespace | len) 110 }}
  {{- fail "the host names of the pods would exceed 110 bytes: shorten the name of the release" }}
{{- end }}

{{- with .Values }}
  {{- if and $.Release.IsInstall (lt (int .replicas) (int .founders)) }}
    {{- fail "a new cluster waits for all its founders: lower founders, or raise replicas" }}
  {{- end }}
  {{- if and .tls.clientCertificates (not .tls.secretName) }}
    {{- fail "tls.clientCertificates needs tls.secretName" }}
  {{- end }}
  {{- if and .tls.clientCertificates .monitoring.podMonitor (not .monitoring.clientSecretName) }}
    {{- fail "with tls.clientCertificates, Prometheus needs monitoring.clientSecretName" }}
  {{- end }}
  {{- if regexMatch "[:@][^/]*$" .image.repository }}
    {{- fail "image.repository has a tag or a digest: put that into image.tag, as 0.8.0@sha256:..." }}
  {{- end }}
  {{- $least := dig "requests" "memory" "" (.resources | default dict) | include "driftless.bytes" | float64 }}
  {{- $most := dig "limits" "memory" "" (.resources | default dict) | include "driftless.bytes" | float64 }}
  {{- if and $most (gt $least $most) }}
    {{- fail "Kubernetes refuses a request above its limit: lower resources.requests.memory too" }}
  {{- end }}
  {{- with .serviceAccount }}
    {{- if and .annotations (not .create) }}
      {{- fail "serviceAccount.annotations needs serviceAccount.create" }}
    {{- end }}
  {{- end }}
  {{- $schedule := printf "%v %v %v" .backups.every .backups.keep .backups.keepDaily }}
  {{- if and (ne $schedule "1h 24 0") (not (or .backups.claimName .backups.s3.url)) }}
    {{- fail "backups need a place: set backups.claimName or backups.s3.url" }}
  {{- end }}
  {{- if and .backups.claimName .backups.s3.url }}
    {{- fail "backups go to one place: set either backups.claimName or backups.s3.url" }}
  {{- end }}
  {{- if and .backups.s3.secretName (not .backups.s3.url) }}
    {{- fail "backups.s3.secretName needs backups.s3.url" }}
  {{- end }}
{{- end }}

{{- $owners := dict
  "^(password|(cluster|accepted)-secret|metrics-token)$" "put it into the Secret of secretName"
  "^(total-nodes|node-num|peers)$" "use founders and replicas"
  "^tls-(cert|key|ca|doors|nodes|clients)$" "use the values under tls"
  "^(backup-.*|s3-endpoint)$" "use the values under backups"
  "^(((cluster|lines|http|grpc|gossip|raft|first|mixed)-)?port|bind|advertise(-name)?|data-dir)$" "the pods depend on its value" }}
{{- range $setting, $_ := .Values.settings }}
  {{- range $pattern, $advice := $owners }}
    {{- if regexMatch $pattern $setting }}
      {{- fail (printf "the chart sets settings.%s itself: %s" $setting $advice) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
