# bao agent: starts
# leasekeeperd: refuses, the only output is
# MIGRATING.md: whose only output is a `sink`

pid_file = "./agent.pid"
auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
