# bao agent: starts
# leasekeeperd: refuses, there is no auto_auth block
# MIGRATING.md: without `auto_auth`

cache { }
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
