# bao agent: starts
# leasekeeperd: refuses, the only output is
# leasekeeperd agent: works

pid_file = "./agent.pid"
auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
listener "unix" {
  address      = "/run/app/agent.sock"
  tls_disable  = true
  socket_mode  = "0660"
  socket_user  = "0"
  socket_group = "0"
}
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
listener "tcp" { address = "127.0.0.1:8301"  tls_disable = true  role = "metrics_only" }
