# expect warning 16: exit_after_auth is ignored: the agent exits when the exec program exits

vault { address = "https://127.0.0.1:8200" }
auto_auth { method "approle" { config { role_id_file_path = "/etc/r" secret_id_file_path = "/run/s" } } }
exit_after_auth = true
env_template "MY_PASSWORD" {
  contents             = "{{ with secret \"secret/data/x\" }}{{ .Data.data.password }}{{ end }}"
  error_on_missing_key = false
}
env_template MY_USER {
  contents        = "<< with secret \"secret/data/x\" >><< .Data.data.user >><< end >>"
  left_delimiter  = "<<"
  right_delimiter = ">>"
  error_fatal     = true
}
exec {
  command                   = ["/path/to/child", "arg"]
  restart_on_secret_changes = "never"
  restart_stop_signal       = "SIGINT"
  kill_after                = "10s"
  user                      = 1000
  group                     = 1000
}
