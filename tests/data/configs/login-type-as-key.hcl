# bao agent: starts
# leasekeeperd: refuses, the only output is
# MIGRATING.md: whose only output is a `sink`

pid_file = "./agent.pid"
log_file = "./agent.log"
auto_auth {
  method {
    type       = "approle"
    namespace  = "team/"
    mount_path = "auth/approle"
    config     = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink {
    type    = "file"
    dh_type = "curve25519"
    dh_path = "/etc/app/dh"
    aad     = "one"
    config  = { path = "/run/app/token" }
  }
  sink {
    type        = "file"
    wrap_ttl    = "5m"
    aad_env_var = "APP_AAD"
    dh_type     = "curve25519"
    dh_path     = "/etc/app/dh2"
    derive_key  = true
    config      = { path = "/run/app/token2" }
  }
}
