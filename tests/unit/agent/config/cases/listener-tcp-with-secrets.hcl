# expect error 10: listener "tcp" on 0.0.0.0:8300 would hand secrets to other machines; give it a loopback address
# expect error 11: listener "tcp" on [::]:8301 would hand secrets to other machines
# expect error 12: listener "tcp" on [::ffff:127.0.0.1]:8302 would hand secrets
# expect error 14: "tls_cert_file" in listener "tcp" is not supported: a loopback listener uses plain HTTP
# expect error 15: "tls_key_file" in listener "tcp" is not supported
# expect error 16: "tls_client_ca_file" in listener "tcp" is not supported
# expect error 18: "vault.localhost:8304" is not a valid address for listener "tcp"
# expect error 20: two listeners on 127.0.0.1:8305; remove one
# expect error 21: "127.0.0.1:" is not a valid address
listener "tcp" { address = "0.0.0.0:8300" tls_disable = true }
listener "tcp" { address = "[::]:8301" role = "default" tls_disable = true }
listener "tcp" { address = "[::ffff:127.0.0.1]:8302" tls_disable = true }
listener "tcp" { address = "127.0.0.1:8303"
  tls_cert_file = "/etc/cert.pem"
  tls_key_file = "/etc/key.pem"
  tls_client_ca_file = "/etc/ca.pem"
}
listener "tcp" { address = "vault.localhost:8304" }
listener "tcp" { address = "127.0.0.1:8305" tls_disable = true }
listener "tcp" { address = "localhost:8305" tls_disable = true }
listener "tcp" { address = "localhost:" }
listener "tcp" { address = "127.0.0.2:8306" require_request_header = true }
listener "tcp" { address = "[::1]:8307" role = "default" }
