# expect error 9: secret "b1": the path of a trust bundle must be MOUNT/issuers
# expect error 10: secret "b2": the path of a trust bundle must be MOUNT/issuers
# expect error 11: secret "b3" has no path; add path = "pki/issuers"
# expect error 12: secret "b4": a trust bundle has no parameters
# expect error 13: secret "b5": a trust bundle is kept when its last issuer is deleted
# expect error 14: the only "format" of a secret is "ca-bundle"
# expect error 16: file "/run/b8": perms 0666 let every user change whom it trusts; use 0644
# expect error 17: file "/run/b9": a truststore names each certificate by its fingerprint; remove alias
secret "b1" { format = "ca-bundle" path = "pki/cert/ca_chain" allow { user = "0" } }
secret "b2" { format = "ca-bundle" path = "issuers" allow { user = "0" } }
secret "b3" { format = "ca-bundle" allow { user = "0" } }
secret "b4" { format = "ca-bundle" path = "pki/issuers" parameters { a = "b" } allow { user = "0" } }
secret "b5" { format = "ca-bundle" path = "pki/issuers" on_delete = "remove" allow { user = "0" } }
secret "b6" { format = "json" path = "kv/x" allow { user = "0" } }
secret "b7" { format = "ca-bundle" path = "team/pki/issuers" allow { user = "0" } }
secret "b8" { format = "ca-bundle" path = "ca/issuers" file "/run/b8" { perms = "0666" } }
secret "b9" { format = "ca-bundle" path = "ca/issuers" file "/run/b9" { format = "pkcs12" alias = "a" } }
secret "b10" { file "/run/b10" { format = "pem" perms = "0644" } format = "ca-bundle" path = "ca/issuers" }
secret "b11" { file "/run/b11" { format = "pkcs12" perms = "0644" } format = "ca-bundle" path = "ca/issuers" }
