listener "unix" { address = "@/agent.sock" }

# A reload raised deliver_after to 10 minutes, and the lease of the next rotation is pending.
secret "db" {
  path          = "database/creds/db"
  grace         = "1s"
  deliver_after = "1s"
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
