# An `exec` was connected when the agent stopped.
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
