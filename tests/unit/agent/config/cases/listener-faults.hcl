# expect error 14: unknown key "socket_mod" in listener "unix"; did you mean "socket_mode"?
# expect error 15: the path of the socket, "agent.sock", is relative; use an absolute path
# expect error 16: "socket_mode" is not a file mode; write it in octal and in quotes, like "0440"
# expect warning 17: socket_mode 0640 does not let group 1600 connect
# expect error 18: "vault:8200" is not a valid address for listener "tcp"; write it like 127.0.0.1:8271
# expect error 19: listener "tcp" has no address
# expect error 20: listener "udp" is unknown; use "unix", "tcp" or "credential"
# expect error 21: role "metrics" is unknown; use "default", "consumers_only" or "metrics_only"
# expect error 22: unknown key "anything" in listener "credential"
# expect warning 22: this listener has no credentials to serve; add credential blocks
# expect error 23: the listener has no type; write listener "unix" { ... }
# expect warning 24: socket_mode, socket_user and socket_group have no effect on listener "tcp"
# expect error 25: two listeners on 127.0.0.1:8302; remove one
listener "unix" { address = "/run/a.sock" socket_mod = "0660" }
listener "unix" { address = "agent.sock" }
listener "unix" { address = "/run/b.sock" socket_mode = 660 }
listener "unix" { address = "/run/c.sock" socket_mode = "0640" socket_group = "1600" }
listener "tcp" { address = "vault:8200" role = "metrics_only" }
listener "tcp" { role = "metrics_only" }
listener "udp" { address = "127.0.0.1:1" }
listener "unix" { address = "/run/d.sock" role = "metrics" }
listener "credential" { address = "/run/e.sock" anything = 1 }
listener { address = "/run/f.sock" }
listener "tcp" { address = "127.0.0.1:8302" role = "metrics_only" socket_group = "1600" }
listener "tcp" { address = "127.0.0.1:8302" role = "metrics_only" }
