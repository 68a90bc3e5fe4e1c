{{- /*
A rollout waits for its first pod, and a pod needs the others to get ready. So no rollout can repair
a cluster without a ready pod, as after a failed install. There is no majority to protect then.

Helm deletes an object that has the name of a hook. So this hook removes the StatefulSet with its
pods, and the upgrade creates them anew, all at once. The claims and their data stay.
*/}}
{{- $pods := include "driftless.pods" . | fromJson }}
{{- if and $pods.unready (not $pods.ready) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: 0
  selector:
    matchLabels: {driftless/placeholder: {{ quote .Release.Name }}}
  template:
    metadata:
      labels: {driftless/placeholder: {{ quote .Release.Name }}}
    spec:
      containers: [{name: placeholder, image: placeholder}]
{{- end }}
