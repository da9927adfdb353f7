listener "unix" { address = "@/agent.sock" }

secret "db" {
  path  = "database/creds/db"
  grace = "1s"
  allow { user = "@UID" }
  file "@/db.json" {}
}
secret "dbinfo" {
  path = "kv/notes/dbinfo"
  allow { user = "@UID" }
  file "@/dbinfo.json" {}
}
certificate "tls" {
  path        = "pki/sign/notes"
  common_name = "notes.localhost"
  allow { user = "@UID" }
}

# The paths are read in this order, so each of the three pages holds one shared lease among the unshared ones.
proxy "by-user" {
  allow { user = "0" }
  path "database/creds/user"   { capabilities = ["read"] }
  path "database/creds/own-a*" { capabilities = ["read"]  share = false }
}
proxy "by-group" {
  allow { group = "0" }
  path "database/creds/group"  { capabilities = ["read"] }
  path "database/creds/own-b*" { capabilities = ["read"]  share = false }
  path "database/creds/last"   { capabilities = ["read"] }
}
