# expect error 1: no secret or certificate is configured; add secret "NAME"
auto_auth { method "token_file" { config { token_file_path = "/run/t" } } }
listener "unix" { address = "/run/a.sock" }
