# Values for a new cluster: helm install ... --values node/packaging/helm/recommended.yaml
# They are no defaults, because they change what the clients of an existing cluster see.

settings:
  # A drained node would send its clients to one pod, around the Service.
  withhold-moving: true
