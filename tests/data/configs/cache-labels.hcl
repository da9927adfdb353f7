# bao agent: starts
# leasekeeperd: refuses, the only output is
# leasekeeperd agent: works

pid_file = "./agent.pid"
vault {
  address         = "http://127.0.0.1:8200"
  ca_cert         = "/etc/app/ca.pem"
  ca_path         = "/etc/app/ca"
  client_cert     = "/etc/app/client.pem"
  client_key      = "/etc/app/client.key"
  tls_skip_verify = true
}
auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
cache {
  use_auto_auth_token = true
  persist "kubernetes" {
    path                       = "/run/app/cache/"
    keep_after_import          = true
    exit_on_err                = true
    service_account_token_file = "/run/app/jwt"
  }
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
listener "tcp" {
  role          = "default"
  address       = "127.0.0.1:8400"
  tls_key_file  = "/etc/app/key.pem"
  tls_cert_file = "/etc/app/cert.pem"
}
