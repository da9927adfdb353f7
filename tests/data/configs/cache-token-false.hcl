# bao agent: starts
# leasekeeperd: refuses, the only output is
# MIGRATING.md: whose only output is a `sink`

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
cache { use_auto_auth_token = "false" }
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
