template {
  source      = "/path/on/disk/to/template.ctmpl"
  destination = "/path/on/disk/where/template/will/render.txt"
}
template {
  contents             = "{{ with secret \"kv/x\" }}{{ .Data.password }}{{ end }}"
  destination          = "/run/render.txt"
  create_dest_dirs     = true
  error_on_missing_key = true
  left_delimiter       = "<<"
  right_delimiter      = ">>"
  perms                = 0655
  command_timeout      = "60s"
  exec { command = ["restart", "service"] timeout = "30s" }
  wait { min = "5s" max = "30s" }
  wait { min = "10s" max = "40s" }
}
template {
  contents = <<-EOT
    password=${not evaluated "here"}
    EOT
  destination = "/run/other.txt"
}
template_config {
  exit_on_retry_failure         = true
  static_secret_render_interval = 60
}
