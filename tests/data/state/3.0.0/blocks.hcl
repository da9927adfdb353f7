listener "unix" { address = "@/agent.sock" }

# Every action appends its name to "ran" when it succeeds. The pending ones fail while "broken" exists.
secret "db" {
  path  = "database/creds/db"
  grace = "1s"
  allow { user = "@UID" }
  file "@/db.json" {}
  on_change { exec = ["/bin/sh", "-c", "echo settled-secret-hook >> @/ran"] }
}
secret "stuck" {
  path  = "database/creds/stuck"
  grace = "1s"
  allow { user = "@UID" }
  file "@/stuck.json" {}
  directory "@/sets/stuck" {}
  mint_burst = 10
  on_change { exec = ["/bin/sh", "-c", "test ! -e @/broken && echo pending-secret-hook >> @/ran"] }
}
secret "dbinfo" {
  path = "kv/notes/dbinfo"
  allow { user = "@UID" }
  file "@/dbinfo.json" {}
}
certificate "tls" {
  path        = "pki/sign/notes"
  common_name = "notes.localhost"
  directory "@/sets/tls" { freeze_sets = true }
  allow { user = "@UID" }
}
template {
  destination = "@/settled-command.txt"
  contents    = "{{ with secret \"database/creds/implicit\" }}{{ .Data.username }}{{ end }}"
  command     = "echo settled-command >> @/ran"
}
template {
  destination = "@/settled-hook.txt"
  contents    = "{{ with secret \"database/creds/db\" }}{{ .Data.username }}{{ end }}"
  on_change { exec = ["/bin/sh", "-c", "echo settled-template-hook >> @/ran"] }
}
template {
  destination = "@/pending-command.txt"
  contents    = "{{ with secret \"database/creds/stuck\" }}{{ .Data.username }}{{ end }}"
  command     = "test ! -e @/broken && echo pending-command >> @/ran"
}
template {
  destination = "@/pending-hook.txt"
  contents    = "{{ with secret \"database/creds/stuck\" }}{{ .Data.username }}{{ end }}"
  on_change { exec = ["/bin/sh", "-c", "test ! -e @/broken && echo pending-template-hook >> @/ran"] }
}
