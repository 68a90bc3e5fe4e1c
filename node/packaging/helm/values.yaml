# All objects are named after the release. docs/containers.md has the steps.

image:
  # Built from node/packaging/Dockerfile.
  repository: driftless
  # Empty: the appVersion of the chart.
  tag: ""
  # Names of Secrets for the registry.
  pullSecrets: []

# An existing Secret with the keys `password`, `cluster-secret` and, for monitoring, `metrics-token`.
# Empty: the name of the release.
secretName: ""

# Number of nodes. Drain the last nodes before you lower it.
replicas: 3
# Number of nodes that found the cluster. It never changes: further nodes join.
founders: 3

# Each node has all its keys in memory, and derives maxmemory from its limit.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# The volume of each node. Kubernetes cannot change these values of an existing StatefulSet.
storage:
  size: 10Gi
  # Empty: the default storage class.
  className: ""

# Whether each node gets a machine of its own: `required`, or `preferred` for a trial on fewer.
antiAffinity: required
# Whether the nodes spread evenly over zones: `preferred`, `required` or `none`. With `required`, a
# pod waits rather than join a fuller zone, and machines without a zone get none. Unless this is
# `none`, Kubernetes 1.35 and newer tell each node its zone, and the replicas spread over zones too.
# `zone`, `zones`, `machine-zone` and `primary` among the settings win over that.
zoneSpread: preferred
nodeSelector: {}
tolerations: []
podAnnotations: {}

# The node never calls Kubernetes, so its pods get no token.
serviceAccount:
  create: false
  # Empty: the name of the release with `create`, or else the default account of the namespace.
  name: ""
  annotations: {}

# `RollingUpdate` replaces the pods one by one. With `OnDelete`, a pod keeps its old template until
# you delete it.
updateStrategy: RollingUpdate

tls:
  # An existing Secret with the keys `tls.crt`, `tls.key` and `ca.crt`. It turns on TLS for clients
  # and between nodes.
  secretName: ""
  # Whether clients must show a certificate that `ca.crt` has signed.
  clientCertificates: false

# Either `claimName` or `s3.url` turns backups on. Each node writes its own, of the whole cluster.
backups:
  # An existing PersistentVolumeClaim that all nodes can mount (ReadWriteMany).
  claimName: ""
  s3:
    # s3://BUCKET/FOLDER
    url: ""
    # An existing Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    # Without one, the pods use the role of their service account.
    secretName: ""
    region: us-east-1
    # Empty: Amazon S3.
    endpoint: ""
  every: 1h
  # Each node keeps this many of its latest backups, and the first one of this many days.
  keep: 24
  keepDaily: 0

monitoring:
  # Whether to create a PodMonitor for the Prometheus Operator.
  podMonitor: false
  # With tls.clientCertificates: a Secret with the `tls.crt` and `tls.key` of Prometheus.
  clientSecretName: ""
  # The text of a PrometheusRule: --set-file monitoring.alerts=node/packaging/alerts.yaml
  alerts: ""
  # A dashboard for Grafana's sidecar: --set-file monitoring.dashboard=node/packaging/grafana.json
  dashboard: ""
  # The labels by which your Prometheus selects monitors and rules.
  labels: {}

# Further settings by their names in docs/settings.md, such as `maxmemory-policy: allkeys-lru`.
settings:
  log: json
