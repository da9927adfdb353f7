# bao agent: refuses
# leasekeeperd: refuses, no secret or certificate is configured

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
