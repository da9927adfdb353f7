# bao agent: refuses
# leasekeeperd: works, without cache
# MIGRATING.md: is not validated

auto_auth {
  method "approle" {
    config = { role_id_file_path = "/etc/app/role-id"  secret_id_file_path = "/run/app/secret-id" }
  }
}
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
cache {
  persist { path = "/run/app/cache/" }
}
