# bao agent: starts
# leasekeeperd: works, without sink

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
template {
  source               = "/etc/app/db.ctmpl"
  destination          = "/run/app/db.env"
  create_dest_dirs     = true
  error_on_missing_key = false
  command              = "systemctl reload app"
  perms                = 0600
}
template {
  source      = "/etc/app/web.ctmpl"
  destination = "/run/app/web.env"
  backup      = true
  perms       = "0755"
  wait { min = "2s"  max = "10s" }
}
