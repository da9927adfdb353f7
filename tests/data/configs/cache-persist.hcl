# bao agent: starts
# leasekeeperd: refuses, there is no auto_auth block
# MIGRATING.md: without `auto_auth`

cache {
  persist "kubernetes" {
    path              = "/run/app/cache/"
    keep_after_import = false
    exit_on_err       = false
  }
}
listener "tcp" { address = "127.0.0.1:8300"  tls_disable = true }
