# expect warning 13: "log_rotate_bytes" appears again below, and only the last value counts
# expect warning 14: "log_rotate_bytes" is ignored
# expect warning 15: it must be true or false (until then, the setting is ignored)
# expect warning 16: "pid_file" is a number
# expect warning 17: "num_retries" must be an integer
# expect warning 17: "retry" is a number
# expect warning 18: "lease_renewal_threshold" appears again
# expect warning 19: "cpu_limit" is not a duration
# expect warning 19: renew_at
# expect warning 21: "enable_quit" is yes
# expect warning 22: "require_request_header" is neither true nor false, and counts as true
# An earlier release ignored each of these keys, so none of them stops the start.
log_rotate_bytes = 1000
log_rotate_bytes = 2000
exit_after_auth = "yes"
pid_file = 1
vault { retry { num_retries = "many" } retry = 3 }
template_config { lease_renewal_threshold = 0.5 lease_renewal_threshold = 0.6
  cpu_limit = "high" renew_at = "half" }
listener "tcp" { address = "127.0.0.1:8300"
  agent_api { enable_quit = "yes" }
  require_request_header = "yes" }
