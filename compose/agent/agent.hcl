# The agent of the Compose stack; see docs/CONFIGURATION.md. To reload this file and rotate every secret:
# docker compose -f compose/compose.yaml kill -s HUP agent
vault {
  address = "https://vault:8200"
  ca_cert = "/run/vault-ca/ca.pem"
}

auto_auth {
  method "approle" {
    config {
      role_id_file_path   = "/run/credentials/role-id"
      secret_id_file_path = "/run/credentials/secret-id"
    }
  }
}

# The agent and the app share this tmpfs. The app's group can reach the socket, but cannot list the directory.
listener "unix" {
  address      = "/run/leasekeeper/agent.sock"
  socket_mode  = "0660"
  socket_group = "notes"
}

# For Prometheus, on Vault's network; the app is not on it.
listener "tcp" {
  address = "0.0.0.0:8201"
  role    = "metrics_only"
}

secret "db" {
  path  = "database/creds/notes"
  grace = "30s"
  # Enough for a few rotations in a row, and no more than Vault's quota of five in ten seconds.
  mint_burst = 5
  allow { user = "notes" }
}

secret "dbinfo" {
  path    = "kv/notes/dbinfo"
  refresh = "5m"
  allow { user = "notes" }
}

certificate "tls" {
  path        = "pki_int/sign/notes"
  common_name = "notes.localhost"
  alt_names   = ["localhost"]
  ip_sans     = ["127.0.0.1", "::1"]
  ttl         = "24h"
  mint_burst  = 5
  allow { user = "notes" }
}
