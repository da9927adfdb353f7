# The configuration of the stack's Prometheus. To reload it:
# docker compose -f compose/compose.yaml kill -s HUP prometheus
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [/etc/prometheus/rules/*.yml]

scrape_configs:
  - job_name: vault
    metrics_path: /v1/sys/metrics
    params: {format: [prometheus]}
    scheme: https
    tls_config: {ca_file: /run/vault-ca/ca.pem}
    static_configs: [{targets: ["vault:8210"]}]
  - job_name: leasekeeperd
    static_configs: [{targets: ["agent:8201"]}]
  - job_name: notesd
    static_configs: [{targets: ["app:5000"]}]
  - job_name: prometheus
    static_configs: [{targets: ["127.0.0.1:9090"]}]
