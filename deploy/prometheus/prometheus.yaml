# What Prometheus needs to watch a cluster: put it beside alerts.yaml, with the HTTP addresses of your nodes.
global: { scrape_interval: 15s }
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: quoin # the alerts go by this name
    # The files for Docker and Kubernetes have this user. Elsewhere: quoin user add prometheus +info '%R~queue:*'
    basic_auth: { username: prometheus, password_file: /etc/prometheus/quoin-password }
    # With TLS:
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/quoin-ca.crt }
    static_configs:
      - targets: ['10.0.0.1:8001', '10.0.0.2:8001', '10.0.0.3:8001']
