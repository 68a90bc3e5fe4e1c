# Names of the pods. Nodes need them before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{ include "driftless.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "driftless.labels" . }}
  ports:
    - {name: nodes, port: 16379, protocol: TCP}
    - {name: gossip, port: 16379, protocol: UDP}
---
# The address for clients. Any ready node answers for any key.
apiVersion: v1
kind: Service
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "driftless.labels" . }}
spec:
  selector: {{ include "driftless.labels" . }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: cluster, port: 7379, targetPort: cluster}
    - {name: lines, port: 7001, targetPort: lines}
    - {name: http, port: 8001, targetPort: http}
    - {name: grpc, port: 50051, targetPort: grpc}
    {{- with get .Values.settings "sentinel-port" }}
    - {name: sentinel, port: {{ int . }}, targetPort: sentinel}
    {{- end }}
