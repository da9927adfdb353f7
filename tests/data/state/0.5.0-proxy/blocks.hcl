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

proxy "by-user" {
  allow { user = "0" }
  path "database/creds/user" { capabilities = ["read"] }
  path "database/creds/own"  { capabilities = ["read"]  share = false }
}
proxy "by-group" {
  allow { group = "0" }
  path "database/creds/group" { capabilities = ["read"] }
}
