{{- $labels := merge (include "driftless.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "driftless.labels" . }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      authorization:
        credentials: {name: {{ include "driftless.secretName" . }}, key: metrics-token}
      # The alerts and the dashboard expect these labels.
      relabelings:
        - {targetLabel: job, replacement: driftless}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
        {{- with $.Values.monitoring.clientSecretName }}
        cert: {secret: {name: {{ quote . }}, key: tls.crt}}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}

{{- with .Values.monitoring.alerts }}
{{- $rules := (fromYaml .).groups | required "monitoring.alerts is no file of rules: use --set-file" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $.Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups: {{- toYaml $rules | nindent 4 }}
{{- end }}

{{- with .Values.monitoring.dashboard }}
{{- $_ := (fromJson .).panels | required "monitoring.dashboard is no dashboard: use --set-file" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-dashboard
  labels: {{- merge (dict "grafana_dashboard" "1") $labels | toYaml | nindent 4 }}
data:
  {{ $.Release.Name }}.json: {{ quote . }}
{{- end }}
