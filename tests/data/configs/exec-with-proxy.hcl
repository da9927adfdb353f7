# bao agent: refuses
# leasekeeperd: refuses, exec and api_proxy cannot be combined

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
listener "tcp" { address = "127.0.0.1:8300"  role = "metrics_only"  tls_disable = true }
env_template "DB_USER" { contents = "{{ with secret \"database/creds/app\" }}{{ .Data.username }}{{ end }}" }
exec { command = ["/usr/bin/env"] }
api_proxy { use_auto_auth_token = true }
