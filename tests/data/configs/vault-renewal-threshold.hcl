# bao agent: starts
# leasekeeperd: works

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
template_config { lease_renewal_threshold = 0.8 }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
