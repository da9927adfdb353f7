# bao agent: starts
# leasekeeperd: works, without cache

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
cache { }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
