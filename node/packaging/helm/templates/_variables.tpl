{{/* The variables of a node, besides those of the image. */}}
{{- define "driftless.variables" -}}
{{- $secret := include "driftless.secretName" . -}}
- name: NODE_NUM
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
# The number of founders, which never changes.
- {name: TOTAL_NODES, value: {{ include "driftless.text" .Values.founders }}}
# Nodes look names up repeatedly, so they find pods whose addresses have changed.
- name: PEERS
  value: {{ include "driftless.peers" . }}
{{- if not (hasKey .Values.settings "founding") }}
# A pod with a new volume founds no cluster while a peer is silent. Older images ignore this.
- {name: DRIFTLESS_FOUNDING, value: unanimous}
{{- end }}
{{- if include "driftless.tellsZones" . }}
# Kubernetes 1.35 and newer copy this label from the machine. Without it, the variable is empty.
# Nodes use their zones once all have one. Older images ignore this.
- name: DRIFTLESS_MACHINE_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
- name: DRIFTLESS_ADVERTISE
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
# Cluster and Sentinel clients are sent to this name, which a certificate can cover.
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- name: DRIFTLESS_ADVERTISE_NAME
  value: {{ .Release.Name }}-$(NODE_NUM).{{ .Release.Name }}-nodes.$(POD_NAMESPACE).svc
- name: DRIFTLESS_CLUSTER_SECRET
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: cluster-secret}}
# Present only while the cluster secret changes.
- name: DRIFTLESS_ACCEPTED_SECRET
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: accepted-secret, optional: true}}
- name: DRIFTLESS_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: password}}
- name: DRIFTLESS_METRICS_TOKEN
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: metrics-token, optional: true}}

{{- if .Values.tls.secretName }}
- {name: DRIFTLESS_TLS_CERT, value: /tls/tls.crt}
- {name: DRIFTLESS_TLS_KEY, value: /tls/tls.key}
- {name: DRIFTLESS_TLS_CA, value: /tls/ca.crt}
- {name: DRIFTLESS_TLS_DOORS, value: "true"}
- {name: DRIFTLESS_TLS_NODES, value: "true"}
{{- end }}
{{- if .Values.tls.clientCertificates }}
- {name: DRIFTLESS_TLS_CLIENTS, value: require}
# For the readiness probe. Release 0.4 would refuse the flag, and ignores the variable.
- {name: HEALTH_AFTER_CATCH_UP, value: "true"}
{{- end }}

{{- with .Values.backups }}
{{- if or .claimName .s3.url }}
- {name: DRIFTLESS_BACKUP_DIR, value: {{ .s3.url | default "/backups" | include "driftless.text" }}}
- {name: DRIFTLESS_BACKUP_EVERY_S, value: {{ include "driftless.text" .every }}}
- {name: DRIFTLESS_BACKUP_KEEP, value: {{ include "driftless.text" .keep }}}
- {name: DRIFTLESS_BACKUP_KEEP_DAILY, value: {{ include "driftless.text" .keepDaily }}}
{{- end }}
{{- if .s3.url }}
{{- with .s3.endpoint }}
- {name: DRIFTLESS_S3_ENDPOINT, value: {{ include "driftless.text" . }}}
{{- end }}
- {name: AWS_REGION, value: {{ include "driftless.text" .s3.region }}}
{{- if .s3.secretName }}
- name: AWS_ACCESS_KEY_ID
  valueFrom: {secretKeyRef: {name: {{ quote .s3.secretName }}, key: AWS_ACCESS_KEY_ID}}
- name: AWS_SECRET_ACCESS_KEY
  valueFrom: {secretKeyRef: {name: {{ quote .s3.secretName }}, key: AWS_SECRET_ACCESS_KEY}}
{{- end }}
{{- end }}
{{- end }}

{{- range $name, $value := .Values.settings }}
- {name: DRIFTLESS_{{ $name | upper | replace "-" "_" }}, value: {{ include "driftless.text" $value }}}
{{- end }}
{{- end }}
