# bao agent: starts
# leasekeeperd: refuses, the only output is
# leasekeeperd agent: works

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
cache { use_auto_auth_token = true }
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
