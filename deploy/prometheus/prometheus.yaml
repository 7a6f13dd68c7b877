# A Prometheus configuration for one fencekv cluster. docs/operate/runbook.md explains it.
# Paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

# Nobody gets the alerts until you name your Alertmanager here, as in [alerts.example:9093].
alerting:
  alertmanagers:
    - static_configs:
        - targets: []

scrape_configs:
  # Add one job for each cluster. Its name must begin with "fencekv".
  - job_name: fencekv
    scheme: https
    tls_config:
      ca_file: fencekv-ca.pem
    authorization:
      credentials_file: fencekv.secret
    static_configs:
      # List every node, at an address that is in its certificate. Do not use a load balancer.
      - targets: [10.0.0.1:8700, 10.0.0.2:8700, 10.0.0.3:8700]
        labels:
          cluster: main
