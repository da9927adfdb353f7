# expect warning 4: "cache" is ignored: it applies only to `leasekeeperd agent` and `leasekeeperd proxy`
# expect warning 13: "api_proxy" is ignored: it applies only to
# expect warning 12: "cache" is ignored
cache {
  use_auto_auth_token = "force"
  enforce_consistency = "always"
  persist = {
    type = "kubernetes"
    path = "/vault/agent-cache/"
  }
}
cache { use_auto_auth_token = true persist "kubernetes" { keep_after_import = true } }
api_proxy { use_auto_auth_token = "force" when_inconsistent = "retry" }
