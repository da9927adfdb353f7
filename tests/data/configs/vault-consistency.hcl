# bao agent: starts
# leasekeeperd: works, without cache

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
cache {
  enforce_consistency = "always"
  when_inconsistent   = "retry"
}
listener "tcp" { address = "127.0.0.1:8300"  role = "metrics_only"  tls_disable = true }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
