# Readers still had old leases when the agent stopped. frozen_state.py says how each came about.
listener "unix" { address = "@/agent.sock" }

secret "db" {
  path  = "database/creds/db"
  grace = "1s"
  mint_burst = 10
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
secret "signalled" {
  path = "database/creds/signalled"
}
template {
  destination = "@/signalled.txt"
  contents    = "{{ with secret \"database/creds/signalled\" }}{{ .Data.username }}{{ end }}"
  user        = "65534"
  group       = "65534"
  perms       = "0640"
}
secret "narrowed" {
  path = "database/creds/narrowed"
  allow { user = "4243" }
  file "@/narrowed.json" {}
}
secret "plain" {
  path = "database/creds/plain"
  allow { user = "@UID" }
}
secret "heir" {
  path = "database/creds/renamed"
  allow { user = "@UID" }
}
secret "suspended" {
  path  = "database/creds/suspended"
  grace = "1s"
  allow { user = "@UID" }
}
secret "admin" {
  path      = "database/creds/admin"
  on_demand = true
  allow { user = "@UID" }
}
