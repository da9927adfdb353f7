# expect error 13: path "/ssh/sign/a" begins with /
# expect error 15: parameters: "ttl" appears twice; remove one
# expect error 16: "parameters" is a string; it must be a block: parameters { ... }
# expect error 17: unknown key "parameters" in certificate "tls"
# expect error 18: "parameters" in secret "blocks" appears twice
# expect error 20: path "auth/approle/login" returns a Vault token
# expect error 21: path "auth/userpass/login/me" returns a Vault token
# expect error 22: path "auth/token/create-orphan" returns a Vault token
# expect error 25: path "auth/token/lookup-self" returns a Vault token

secret "fine" { path = "ssh/sign/ops" parameters { public_key = "ssh-ed25519 AAAA" extensions { permit-pty = "" } } allow { user = 1 } }
secret "none" { path = "transit/random" parameters {} allow { user = 1 } }
secret "lead" { path = "/ssh/sign/a" parameters {} allow { user = 1 } }
secret "same" { path = "ssh/sign/b" parameters = { ttl = 30 } allow { user = 1 } }
secret "twice" { path = "ssh/sign/c" parameters { ttl = 30 ttl = 31 } allow { user = 1 } }
secret "text" { path = "ssh/sign/d" parameters = "ttl=30" allow { user = 1 } }
certificate "tls" { path = "pki/sign/x" common_name = "x" parameters { ttl = 30 } allow { user = 1 } }
secret "blocks" { path = "ssh/sign/e" parameters { a = 1 } parameters { b = 1 } allow { user = 1 } }
secret "folder" { path = "ssh/sign/f" parameters {} directory "/run/d" {} }
secret "login" { path = "auth/approle/login" parameters { role_id = "x" } allow { user = 1 } }
secret "user" { path = "auth/userpass/login/me" parameters { password = "x" } allow { user = 1 } }
secret "create" { path = "auth/token/create-orphan" parameters {} allow { user = 1 } }
secret "id" { path = "auth/approle/role/login/secret-id" parameters {} allow { user = 1 } }
secret "bare" { path = "random" parameters {} allow { user = 1 } }
secret "self" { path = "auth/token/lookup-self"  allow { user = 1 } }
