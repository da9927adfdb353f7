# bao agent: refuses
# leasekeeperd: works, without wrap_ttl, sink, cache
# MIGRATING.md: is not validated

auto_auth {
  method "approle" {
    wrap_ttl = 300
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
cache { use_auto_auth_token = true }
listener "tcp" { address = "127.0.0.1:8300"  role = "metrics_only"  tls_disable = true }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
