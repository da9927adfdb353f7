# bao agent: refuses
# leasekeeperd: works, without wrap_ttl, sink
# MIGRATING.md: is not validated

auto_auth {
  method "approle" {
    wrap_ttl = "5m"
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
  sink "file" { config = { path = "/run/app/token2" } }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
