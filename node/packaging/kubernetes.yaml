# Three nodes on Kubernetes 1.31 or newer: see docs/containers.md. `tests/deployments.sh --update`
# generates this file from the default values of the chart in helm/.
#
#   kubectl create secret generic driftless \
#     --from-literal=password="$(openssl rand -hex 16)" \
#     --from-literal=cluster-secret="$(openssl rand -hex 32)" \
#     --from-literal=metrics-token="$(openssl rand -hex 16)"
#   kubectl apply -f node/packaging/kubernetes.yaml
---
# Only nodes may connect to the port for nodes. Clients use the other ports. This takes effect
# if the network plugin supports policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "driftless"
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: "driftless"}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: "driftless"}
      ports:
        - {port: nodes, protocol: TCP}
        - {port: gossip, protocol: UDP}
    - ports:
        - {port: redis}
        - {port: cluster}
        - {port: lines}
        - {port: http}
        - {port: grpc}
---
# Kubernetes may stop one node at a time: two of three copies remain, which is a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "driftless"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: "driftless"}
---
# Names of the pods. Nodes need them before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: driftless-nodes
  labels: {app.kubernetes.io/name: "driftless"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: "driftless"}
  ports:
    - {name: nodes, port: 16379, protocol: TCP}
    - {name: gossip, port: 16379, protocol: UDP}
---
# The address for clients. Any ready node answers for any key.
apiVersion: v1
kind: Service
metadata:
  name: "driftless"
  labels: {app.kubernetes.io/name: "driftless"}
spec:
  selector: {app.kubernetes.io/name: "driftless"}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: cluster, port: 7379, targetPort: cluster}
    - {name: lines, port: 7001, targetPort: lines}
    - {name: http, port: 8001, targetPort: http}
    - {name: grpc, port: 50051, targetPort: grpc}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "driftless"
  labels: {app.kubernetes.io/name: "driftless"}
spec:
  serviceName: driftless-nodes
  replicas: 3
  # Nodes are numbered from 1.
  ordinals: {start: 1}
  # A new cluster starts when all nodes are up, so no pod may wait until another one is ready.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {partition: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: "driftless"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: "driftless"}
    spec:
      # Otherwise Kubernetes sets DRIFTLESS_PORT to the address of the Service `driftless`.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The pause before the stop, 4 s to transfer leaderships and flush, and the time of the disk.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        # Two copies on one machine fail together.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: "driftless"}
      # So do two copies in one zone.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: "driftless"}
      containers:
        - name: driftless
          # Built from node/packaging/Dockerfile, which also sets the ports.
          image: "driftless:0.8.0"
          env:
            - name: NODE_NUM
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            # The number of founders, which never changes.
            - {name: TOTAL_NODES, value: "3"}
            # Nodes look names up repeatedly, so they find pods whose addresses have changed.
            - name: PEERS
              value: driftless-1.driftless-nodes:16379,driftless-2.driftless-nodes:16379,driftless-3.driftless-nodes:16379
            # A pod with a new volume founds no cluster while a peer is silent. Older images ignore this.
            - {name: DRIFTLESS_FOUNDING, value: unanimous}
            # Kubernetes 1.35 and newer copy this label from the machine. Without it, the variable is empty.
            # Nodes use their zones once all have one. Older images ignore this.
            - name: DRIFTLESS_MACHINE_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DRIFTLESS_ADVERTISE
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Cluster and Sentinel clients are sent to this name, which a certificate can cover.
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DRIFTLESS_ADVERTISE_NAME
              value: driftless-$(NODE_NUM).driftless-nodes.$(POD_NAMESPACE).svc
            - name: DRIFTLESS_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: "driftless", key: cluster-secret}}
            # Present only while the cluster secret changes.
            - name: DRIFTLESS_ACCEPTED_SECRET
              valueFrom: {secretKeyRef: {name: "driftless", key: accepted-secret, optional: true}}
            - name: DRIFTLESS_PASSWORD
              valueFrom: {secretKeyRef: {name: "driftless", key: password}}
            - name: DRIFTLESS_METRICS_TOKEN
              valueFrom: {secretKeyRef: {name: "driftless", key: metrics-token, optional: true}}
            - {name: DRIFTLESS_LOG, value: "json"}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: cluster, containerPort: 7379}
            - {name: lines, containerPort: 7001}
            - {name: http, containerPort: 8001}
            - {name: grpc, containerPort: 50051}
            - {name: nodes, containerPort: 16379, protocol: TCP}
            - {name: gossip, containerPort: 16379, protocol: UDP}
          # A restart would only begin the start again, so the wait has no limit.
          startupProbe:
            httpGet: {path: "/health/live", port: http}
            periodSeconds: 5
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: {path: "/health/live", port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Rollouts and evictions stop the next pod once this one is ready. So it is not, from its
          # start until it has first caught up, and while it is refilled.
          readinessProbe:
            httpGet: {path: "/health/ready?after-catch-up=true", port: http}
            periodSeconds: 3
            timeoutSeconds: 2
            failureThreshold: 2
          # Gives Kubernetes time to send clients to other nodes.
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # Each node has all its keys in memory.
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # Commands such as `driftless restore` copy all keys here.
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
