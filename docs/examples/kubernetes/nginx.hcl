# The sidecar's configuration for nginx.yaml. See "Kubernetes" in CONTAINERS.md.
vault {
  address = "https://vault.vault.svc:8200"
  ca_cert = "/etc/leasekeeper/vault-ca.pem"
}

auto_auth {
  method "kubernetes" {
    config {
      role       = "nginx"
      token_path = "/run/vault-login/token"
    }
  }
}

state_dir = "/run/agent/state"

certificate "tls" {
  path        = "pki_int/sign/nginx"
  common_name = "www.example.org"
  key_type    = "rsa-2048" # This must match the role, and RSA is Vault's default.
  file "/run/tls/nginx.pem" { }
  on_change { signal = "HUP"  pid_file = "/run/nginx/nginx.pid" }
}
