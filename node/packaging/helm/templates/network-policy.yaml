# Only nodes may connect to the port for nodes. Clients use the other ports. This takes effect
# if the network plugin supports policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote .Release.Name }}
spec:
  podSelector:
    matchLabels: {{ include "driftless.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "driftless.labels" . }}
      ports:
        - {port: nodes, protocol: TCP}
        - {port: gossip, protocol: UDP}
    - ports:
        - {port: redis}
        - {port: cluster}
        - {port: lines}
        - {port: http}
        - {port: grpc}
        {{- with get .Values.settings "sentinel-port" }}
        - {port: sentinel}
        {{- end }}
