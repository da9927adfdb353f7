# bao agent: starts
# leasekeeperd: works, without disable_idle_connections, sink

disable_idle_connections = ["templating"]
vault { address = "http://127.0.0.1:8200" }
auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
