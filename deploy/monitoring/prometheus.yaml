# An example for one vertex and its relay. Change the addresses and the name, and put the four files beside this one.
# The rules and the dashboard need the jobs' names and the label `vertex`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

# Without an Alertmanager, only Prometheus' own page shows the alerts.
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["alertmanager.example:9093"]

scrape_configs:
  # Each vertex has its own token. For another vertex, repeat this entry with another `job_name`, and keep `job`.
  - job_name: vertex-a
    scheme: https
    authorization:
      credentials_file: vertex_metrics_token # secrets/metrics_token of the vertex
    tls_config:
      ca_file: vertex_certificate.pem # leave this out if a public authority has signed the certificate
    static_configs:
      - targets: ["vertex.example"] # the proxy, or each `web`
        labels: { job: vertex, vertex: a }

  # Only the relay's operators have its token. Others remove this entry.
  - job_name: relay
    scheme: https
    authorization:
      credentials_file: relay_metrics_token # secrets/metrics_token of the relay
    tls_config:
      ca_file: relay_certificate.pem
    static_configs:
      - targets: ["relay.example"]
