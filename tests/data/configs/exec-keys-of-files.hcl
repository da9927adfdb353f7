# bao agent: refuses
# leasekeeperd: refuses, unknown key "destination" in env_template

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
env_template "DB_USER" {
  contents = "x"
  destination = "/run/app/user"
  perms = "0600"
}
exec { command = ["/usr/bin/env"] }
