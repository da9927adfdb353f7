vault {
  address         = "http://127.0.0.1:8200"
  ca_cert         = "/etc/app/ca.pem"
  ca_path         = "/etc/app/ca"
  client_cert     = "/etc/app/client.pem"
  client_key      = "/etc/app/client.key"
  tls_skip_verify = "true"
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
listener "tcp" {
  role          = "default"
  address       = "127.0.0.1:8400"
  tls_key_file  = "/etc/app/key.pem"
  tls_cert_file = "/etc/app/cert.pem"
}
