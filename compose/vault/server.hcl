# The stack's OpenBao. It uses TLS and raft storage on one node, unseals itself with a key file, and audits to the container's log.
api_addr     = "https://vault:8200"
cluster_addr = "https://127.0.0.1:8201"

storage "raft" {
  path    = "/var/lib/openbao/raft"
  node_id = "one"
}

# The key is generated at the first start. It has a volume of its own, so a copy of the data volume cannot be decrypted by itself.
seal "static" {
  current_key_id = "1"
  current_key    = "file:///var/lib/openbao-seal/key"
}

listener "tcp" {
  address         = "0.0.0.0:8200"
  cluster_address = "127.0.0.1:8201"
  tls_cert_file   = "/var/lib/openbao/tls/server.pem"
  tls_key_file    = "/var/lib/openbao/tls/server.key"
  telemetry {
    disallow_metrics = true
  }
}

# This listener serves only the metrics, for Prometheus. They name mounts and policies, but contain no secret.
listener "tcp" {
  address         = "0.0.0.0:8210"
  cluster_address = "127.0.0.1:8211"
  tls_cert_file   = "/var/lib/openbao/tls/server.pem"
  tls_key_file    = "/var/lib/openbao/tls/server.key"
  telemetry {
    metrics_only                   = true
    unauthenticated_metrics_access = true
  }
}

telemetry {
  prometheus_retention_time = "1h"
  disable_hostname          = true
}

audit "file" "stdout" {
  options {
    file_path = "stdout"
  }
}
