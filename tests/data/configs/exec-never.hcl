# bao agent: starts
# leasekeeperd: works

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
template_config { static_secret_render_interval = 60 }
env_template "DB_USER" {
  contents             = "{{ with secret \"database/creds/app\" }}{{ .Data.username }}{{ end }}"
  error_on_missing_key = false
}
env_template "DB_PASSWORD" {
  contents             = "{{ with secret \"database/creds/app\" }}{{ .Data.password }}{{ end }}"
  error_on_missing_key = true
}
exec {
  command                   = ["/usr/bin/env", "-0"]
  restart_on_secret_changes = "never"
  restart_stop_signal       = "SIGINT"
}
