# bao agent: refuses
# leasekeeperd: refuses, env_template has no valid variable name

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
env_template { contents = "x" }
exec { command = ["/usr/bin/env"] }
