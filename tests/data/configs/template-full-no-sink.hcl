# bao agent: starts
# leasekeeperd: works

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
template {
  contents             = "{{ keyOrDefault \"app/connections\" \"5\" }}"
  destination          = "/run/app/limits"
  create_dest_dirs     = true
  command              = "systemctl reload app"
  command_timeout      = "60s"
  error_on_missing_key = true
  left_delimiter       = "<<"
  right_delimiter      = ">>"
  perms                = 0655
  backup               = true
  sandbox_path         = "/run/app"
  wait { min = "5s"  max = "30s" }
  wait { min = "10s"  max = "40s" }
  exec { command = ["/bin/true"]  timeout = "10s" }
}
