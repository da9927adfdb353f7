# expect error 13: template and env_template cannot be combined
# expect error 14: env_template has no valid variable name
# expect error 15: unknown key "destination" in env_template
# expect error 15: env_template: neither source nor contents is set
# expect error 16: duplicate env_template "A" (first defined at tests/unit/agent/config/cases/exec-faults.hcl:15)
# expect error 17: exec has no command
# expect error 17: exec and api_proxy cannot be combined
# expect error 19: "restart_on_secret_changes" is sometimes; it must be "never" or "always"
# expect error 20: "restart_stop_signal" is not a signal name
# expect error 17: exec: group requires user
# expect warning 23: "api_proxy" is ignored

template { contents = "x" destination = "/run/x" }
env_template { contents = "x" }
env_template "A" { destination = "/run/x" }
env_template "A" { contents = "x" }
exec {
  command                   = " "
  restart_on_secret_changes = "sometimes"
  restart_stop_signal       = "notasignal"
  group                     = 5
}
api_proxy { use_auto_auth_token = true }
