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
}
certificate "tls" {
  path        = "pki/sign/notes"
  common_name = "notes.localhost"
  allow { user = "@UID" }
}
# The stop ended a watch of this secret, and Vault had refused a requested read.
secret "unread" {
  path = "kv/notes/dbinfo"
  allow { user = "@UID" }
}
