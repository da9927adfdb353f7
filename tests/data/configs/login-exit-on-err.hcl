# bao agent: starts
# leasekeeperd: works, without sink

auto_auth {
  method "approle" {
    exit_on_err = true
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
