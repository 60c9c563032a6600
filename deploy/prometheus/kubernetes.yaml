# What Prometheus needs to watch the pods of deploy/kubernetes/quoin.yaml: put it beside alerts.yaml.
global: { scrape_interval: 15s }
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: quoin # the alerts go by this name
    # The file has the value of prometheus-password in the Secret `quoin`.
    basic_auth: { username: prometheus, password_file: /etc/prometheus/quoin-password }
    # The service `quoin` also names the pods that are not ready. Replace `default` by your namespace.
    dns_sd_configs:
      - names: [_http._tcp.quoin.default.svc.cluster.local]
