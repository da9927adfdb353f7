# expect error 13: secret "b1": path "kv/x?version=" has an unsupported query
# expect error 14: secret "b2": path "kv/x?version=1&list=true" has an unsupported query
# expect error 15: secret "b3": namespace "/team" begins with /
# expect error 16: secret "b4": namespace "a//b" has an empty component
# expect error 17: "on_delete" is forget; it must be "keep" or "remove"
# expect error 18: unknown key "on_delete" in certificate "b6"
# expect error 19: other_sans: "me@example" is not a valid otherName; write it like 1.3.6.1.4.1.311.20.2.3;UTF8:me@example
# expect error 20: other_sans: "1.2.3;UTF8:a,b" has a comma
# expect error 21: secret "b9": path "team/auth/approle/login" returns a Vault token
secret "a1" { path = "kv/data/x?version=12" on_delete = "remove" allow { user = 1 } }
secret "a2" { path = "kv/data/my app/#1 50% a+b&c ä?" namespace = "team/app/" allow { user = 1 } }
certificate "a3" { path = "pki/sign/x" namespace = "team" common_name = "x" exclude_cn_from_sans = true remove_root = true other_sans = ["1.3.6.1.4.1.311.20.2.3;UTF8:me@example"] allow { user = 1 } }
secret "b1" { path = "kv/x?version=" allow { user = 1 } }
secret "b2" { path = "kv/x?version=1&list=true" allow { user = 1 } }
secret "b3" { path = "kv/x" namespace = "/team" allow { user = 1 } }
secret "b4" { path = "kv/x" namespace = "a//b" allow { user = 1 } }
secret "b5" { path = "kv/x" on_delete = "forget" allow { user = 1 } }
certificate "b6" { path = "pki/sign/x" common_name = "x" on_delete = "remove" allow { user = 1 } }
certificate "b7" { path = "pki/sign/x" common_name = "x" other_sans = ["me@example"] allow { user = 1 } }
certificate "b8" { path = "pki/sign/x" common_name = "x" other_sans = ["1.2.3;UTF8:a,b"] allow { user = 1 } }
secret "b9" { path = "auth/approle/login" namespace = "team" parameters { role_id = "x" } allow { user = 1 } }
