# expect error 12: there is no such secret
# expect error 13: credential "b" has no secret; add the name of a secret or certificate
# expect error 14: credential "c" has no unit; add unit = "NAME.service"
# expect error 15: "notesd" does not match a unit that can load credentials; write notesd.service, or notesd@*.service for all instances
# expect error 16: credential "a/b": its label must be the ID of LoadCredential=ID:PATH
# expect error 18: unknown key "units" in credential "e"; did you mean "unit"?
# expect error 19: listener "credential" is only for the service manager
# expect error 20: listener "credential" is only for the service manager
# expect error 21: the path of the socket, "e.sock", is relative
# expect warning 22: "unread" is not delivered anywhere
listener "credential" { address = "/run/leasekeeper/credential.sock" tls_disable = true }
credential "a" { unit = "notesd.service" secret = "nothing" field = "password" }
credential "b" { unit = "notesd.service" }
credential "c" { secret = "x" }
credential "d" { unit = "notesd" secret = "x" }
credential "a/b" { unit = "notesd.service" secret = "x" }
credential "good" { unit = "notesd@*.service" secret = "x" }
credential "e" { units = "notesd.service" unit = "n*" secret = "x" }
listener "credential" { address = "/run/leasekeeper/c2.sock" socket_mode = "0660" }
listener "credential" { address = "/run/leasekeeper/c3.sock" role = "metrics_only" }
listener "credential" { address = "e.sock" }
secret "unread" { path = "kv/y" }
secret "x" { path = "kv/x" }
