# expect error 13: "log_rotate_bytes" appears twice
# expect error 14: it must be true or false
# expect error 15: "pid_file" is a number
# expect error 16: "num_retries" must be an integer
# expect error 16: "retry" is a number
# expect error 17: "lease_renewal_threshold" in template_config appears twice
# expect error 18: "cpu_limit" is not a duration
# expect error 18: renew_at
# expect error 20: "enable_quit" is yes
# expect error 21: "require_request_header" is yes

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
