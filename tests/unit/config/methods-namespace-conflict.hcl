# expect error 3: the auth method's namespace differs from vault.namespace
vault { namespace = "org/a" }
auto_auth { method "token_file" { namespace = "org/b" config { token_file_path = "/run/t" } } }
