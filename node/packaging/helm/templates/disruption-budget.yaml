# Kubernetes may stop one node at a time: two of three copies remain, which is a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "driftless.labels" . }}
