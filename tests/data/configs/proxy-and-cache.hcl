# bao agent: refuses
# leasekeeperd: works, without api_proxy, cache
# leasekeeperd agent: works, without api_proxy
# MIGRATING.md: is not validated

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
api_proxy { use_auto_auth_token = true }
cache { use_auto_auth_token = true }
listener "tcp" { address = "127.0.0.1:8300"  role = "metrics_only"  tls_disable = true }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
