# expect error 1: no secret is delivered anywhere; add allow or file blocks to the secrets
auto_auth { method "token_file" { config { token_file_path = "/run/t" } } }
listener "unix" { address = "/run/a.sock" }
secret "db" { path = "database/creds/notes" }
