# bao agent: refuses
# leasekeeperd: works, without sink, cache
# MIGRATING.md: is not validated

vault {
  address         = "http://127.0.0.1:8200"
  ca_cert         = "/etc/app/ca.pem"
  ca_path         = "/etc/app/ca"
  client_cert     = "/etc/app/client.pem"
  client_key      = "/etc/app/client.key"
  tls_skip_verify = "true"
}
auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
  sink "file" { config = { path = "/run/app/token" } }
}
cache {
  use_auto_auth_token = true
  persist = {
    type                       = "kubernetes"
    path                       = "/run/app/cache/"
    keep_after_import          = true
    exit_on_err                = true
    service_account_token_file = "/run/app/jwt"
  }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
