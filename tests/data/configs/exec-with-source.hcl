# bao agent: starts
# leasekeeperd: works

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
env_template "DB_USER" { source = "/etc/app/user.ctmpl" }
exec { command = ["/usr/bin/env"] }
