# expect warning 1: refreshing every secret takes 2.5 requests per second, but rate_limit is 2.0, so secrets without a lease
vault { address = "https://127.0.0.1:8200" rate_limit = 2 }
auto_auth { method "token_file" { config { token_file_path = "/run/t" } } }
secret "a" { path = "kv/a" refresh = "1s" file "/run/x/a.json" { } }
secret "b" { path = "kv/b" refresh = "1s" file "/run/x/b.json" { } }
secret "c" { path = "kv/c" refresh = "2s" file "/run/x/c.json" { } }
