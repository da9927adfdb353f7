# The sidecar's configuration for deployment.yaml and job.yaml. See "Kubernetes" in CONTAINERS.md.
vault {
  address = "https://vault.vault.svc:8200"
  ca_cert = "/etc/leasekeeper/vault-ca.pem"
}

auto_auth {
  method "kubernetes" {
    config {
      role       = "myapp"
      token_path = "/run/vault-login/token"
    }
  }
}

# A restarted sidecar adopts the token and leases. Once the application has exited, a stop revokes them.
state_dir = "/run/agent/state"
on_stop   = "auto"

# For `leasekeeper exec` in the application's container, where not even root may rotate, reload or see the status.
listener "unix" {
  address = "/run/shared/agent.sock"
  role    = "consumers_only"
}

secret "db" {
  path = "database/creds/myapp"
  # An unmodified application cannot report a revoked user, so check the lease often.
  verify = "10s"
  # This is the group 64013, which the manifests give to every container.
  allow { group = "leasekeeper" }
}
