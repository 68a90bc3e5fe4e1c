{{- include "driftless.check" . -}}
{{- include "driftless.checkRollout" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ include "driftless.labels" . }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ int .Values.replicas }}
  # Nodes are numbered from 1.
  ordinals: {start: 1}
  # A new cluster starts when all nodes are up, so no pod may wait until another one is ready.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    {{- if eq (.Values.updateStrategy | default "RollingUpdate") "RollingUpdate" }}
    type: RollingUpdate
    rollingUpdate: {partition: 0}
    {{- else }}
    type: OnDelete
    rollingUpdate: null
    {{- end }}
  selector:
    matchLabels: {{ include "driftless.labels" . }}
  template:
    metadata:
      labels: {{ include "driftless.labels" . }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # Otherwise Kubernetes sets DRIFTLESS_PORT to the address of the Service `driftless`.
      enableServiceLinks: false
      {{- with include "driftless.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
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
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        # Two copies on one machine fail together.
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "driftless.labels" . }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "driftless.labels" . }}
          {{- end }}
      {{- $zoneSpread := .Values.zoneSpread | default "preferred" }}
      {{- if ne $zoneSpread "none" }}
      # So do two copies in one zone.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq $zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{ include "driftless.labels" . }}
      {{- end }}
      containers:
        - name: driftless
          # Built from node/packaging/Dockerfile, which also sets the ports.
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          env: {{- include "driftless.variables" . | nindent 12 }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: cluster, containerPort: 7379}
            - {name: lines, containerPort: 7001}
            - {name: http, containerPort: 8001}
            - {name: grpc, containerPort: 50051}
            {{- with get .Values.settings "sentinel-port" }}
            - {name: sentinel, containerPort: {{ int . }}}
            {{- end }}
            - {name: nodes, containerPort: 16379, protocol: TCP}
            - {name: gossip, containerPort: 16379, protocol: UDP}
          # A restart would only begin the start again, so the wait has no limit.
          startupProbe:
            {{ include "driftless.probe" (list .Values "/health/live") }}
            periodSeconds: 5
            failureThreshold: 2147483647
          livenessProbe:
            {{ include "driftless.probe" (list .Values "/health/live") }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Rollouts and evictions stop the next pod once this one is ready. So it is not, from its
          # start until it has first caught up, and while it is refilled.
          readinessProbe:
            {{ include "driftless.probe" (list .Values "/health/ready?after-catch-up=true") }}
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.backups.claimName }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        # Commands such as `driftless restore` copy all keys here.
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tls.secretName }}
        # Renewed certificates reach the node without a restart. The mode is 0440.
        - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- with .Values.backups.claimName }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
