# A Prometheus within Kubernetes scrapes each pod of kubernetes.yaml. It needs the right to list
# pods, and the key `metrics-token` of the secret `driftless` mounted at /etc/driftless.
scrape_configs:
  - job_name: driftless
    authorization: {credentials_file: /etc/driftless/metrics-token}
    kubernetes_sd_configs:
      - role: pod
        selectors: [{role: pod, label: app.kubernetes.io/name=driftless}]
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: http, action: keep}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}
rule_files: [alerts.yaml]
