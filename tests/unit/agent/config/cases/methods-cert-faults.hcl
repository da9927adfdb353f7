# expect error 5: the cert method needs client_cert and client_key; add them to the method's config block
# expect error 5: the cert method needs TLS; use an https:// address in the vault block
# expect error 7: "reload_period" is not a duration: soon
# expect warning 5: ca_cert of the auth method is ignored because ca_cert of the vault block applies to the same server; remove one
auto_auth { method "cert" { config {
  client_cert = "/etc/leasekeeper/client.pem"
  reload_period = "soon"
  ca_cert = "/etc/leasekeeper/ca.pem"
} } }
vault { address = "http://127.0.0.1:8200" ca_cert = "/etc/leasekeeper/other.pem" }
