# bao agent: refuses
# leasekeeperd: works, without wrap_ttl, sink
# MIGRATING.md: is not validated

auto_auth {
  method "approle" {
    wrap_ttl = 300
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { wrap_ttl = 300  config = { path = "/run/app/token" } }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
