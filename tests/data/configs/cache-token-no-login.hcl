# bao agent: refuses
# leasekeeperd: refuses, there is no auto_auth block

cache { use_auto_auth_token = true }
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
