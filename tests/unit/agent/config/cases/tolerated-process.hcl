# expect warning 10: "disable_idle_connections" is ignored
# expect warning 11: "disable_keep_alives" is ignored
# expect warning 12: "telemetry" is ignored

exit_after_auth = true
pid_file = "./pidfile"
log_level = "debug"
log_format = "json"
log_file = "/var/log/agent.log"
disable_idle_connections = ["auto-auth", "caching", "templating", "proxying"]
disable_keep_alives = []
telemetry { statsd_address = "127.0.0.1:8125" }
