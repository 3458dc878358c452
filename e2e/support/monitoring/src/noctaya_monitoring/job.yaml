# What the scrape jobs of all ServiceMonitors have in common.
metrics_path: ${path}
relabel_configs:
  - {source_labels: [__meta_kubernetes_endpoint_port_name], regex: "${port}", action: keep}
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_service_name], target_label: service}
  - {source_labels: [__meta_kubernetes_service_name], target_label: job}
  - {source_labels: [__meta_kubernetes_endpoint_address_target_name], target_label: pod}
