# expect error 15: on_change must specify exactly one action; write exec = ["/path", ...], or signal with pid_file, or unit
# expect error 16: on_change must specify exactly one action
# expect error 17: on_change must specify exactly one action
# expect error 18: on_change must specify exactly one action
# expect error 19: unknown signal "HUPP"; write it like "HUP"
# expect error 20: the path of pid_file, "nginx.pid", is relative; use an absolute path
# expect error 21: on_change: unit "nginx" has no type suffix; write it like nginx.service
# expect error 22: "action" is stop; it must be "reload-or-restart"
# expect error 23: on_change: exec begins with "bin/reload"; use the program's absolute path
# expect error 24: on_change: timeout is less than 1s; raise it
# expect error 25: unknown key "signal" in on_failure
# expect error 26: on_failure must specify exactly one action; write exec = ["/path", ...]
secret "x" { path = "kv/x" allow { user = 1 }
  on_change { exec = ["true"] }
  on_change { }
  on_change { exec = ["true"] unit = "nginx.service" }
  on_change { signal = "HUP" }
  on_change { exec = ["true"] action = "reload" }
  on_change { signal = "HUPP" pid_file = "/run/nginx.pid" }
  on_change { signal = "SIGHUP" pid_file = "nginx.pid" }
  on_change { unit = "nginx" }
  on_change { unit = "nginx.service" action = "stop" }
  on_change { exec = ["bin/reload", "--now"] }
  on_change { exec = ["true"] timeout = "10ms" }
  on_failure { signal = "HUP" }
  on_failure { timeout = "5s" }
  on_change { signal = "HUP" pid_file = "/run/nginx.pid" }
  on_change { unit = "nginx.service" action = "reload" timeout = "1m" }
  on_failure { exec = ["logger", "it fails"] }
}
