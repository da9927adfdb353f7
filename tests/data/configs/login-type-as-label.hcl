# bao agent: starts
# leasekeeperd: refuses, the only output is
# MIGRATING.md: whose only output is a `sink`

pid_file = "./agent.pid"
auto_auth {
  method "approle" {
    namespace = "/team"
    config    = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" {
    dh_type = "curve25519"
    dh_path = "/etc/app/dh"
    aad     = "one"
    config  = { path = "/run/app/token" }
  }
}
