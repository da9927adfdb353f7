vault { address = "https://127.0.0.1:8200" }
auto_auth { method "approle" { config { role_id_file_path = "/etc/r" secret_id_file_path = "/run/s" } } }
template { contents = "{{ with secret \"kv/x\" }}{{ .Data.a }}{{ end }}"  destination = "out/relative" }
template { contents = "constant"  destination = "out/other" }
