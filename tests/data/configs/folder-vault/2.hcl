vault {
  address         = "http://127.0.0.1:8200"
  ca_cert         = "/etc/app/ca.pem"
  ca_path         = "/etc/app/ca"
  client_cert     = "/etc/app/client.pem"
  client_key      = "/etc/app/client.key"
  tls_skip_verify = "true"
}
