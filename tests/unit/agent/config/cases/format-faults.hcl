# expect error 14: file "/run/x1": format "raw" needs field; add field = "..."
# expect error 15: file "/run/x2": format "json" does not use field; remove it
# expect error 16: file "/run/x3": format "json" does not use password_file; remove it
# expect error 17: file "/run/x4": format "pkcs12" is for certificates and trust bundles (format = "ca-bundle"); use "json" or "env"
# expect error 18: file "/run/x5": format "pkcs12" needs password_file; add password_file = "..."
# expect error 19: the path of password_file, "key", is relative
# expect error 20: file "/run/x7": format "my.cnf" is for database credentials; use "pem" or "json"
# expect error 21: file "/run/x8": format "docker-env" cannot hold a multi-line certificate; use "pem" or "json"
# expect error 22: "field" is a list; it must be a string in quotes
# expect error 22: file "/run/x9": format "raw" needs field
# expect error 23: file "/run/x10": format "pem" does not use alias; remove it

secret "f0" { path = "kv/x" mint_burst = 9 file "/run/x0" { format = "raw" field = "token" } file "/run/y0" { format = "my.cnf" } file "/run/z0" { format = "docker-env" } }
secret "f1" { path = "kv/x" file "/run/x1" { format = "raw" } }
secret "f2" { path = "kv/x" file "/run/x2" { field = "token" } }
secret "f3" { path = "kv/x" file "/run/x3" { password_file = "/run/key" } }
secret "f4" { path = "kv/x" file "/run/x4" { format = "pkcs12" password_file = "/run/key" } }
certificate "c1" { path = "pki/sign/x" mint_burst = 9 common_name = "x" file "/run/x5" { format = "pkcs12" } }
certificate "c2" { path = "pki/sign/x" common_name = "x" file "/run/x6" { format = "pkcs12" password_file = "key" } }
certificate "c3" { path = "pki/sign/x" common_name = "x" file "/run/x7" { format = "my.cnf" } }
certificate "c4" { path = "pki/sign/x" common_name = "x" file "/run/x8" { format = "docker-env" } }
secret "f5" { path = "kv/x" file "/run/x9" { format = "raw" field = ["a"] } }
certificate "c5" { path = "pki/sign/x" common_name = "x" file "/run/x10" { alias = "user" } }
