# expect error 3: auth method "github" is not supported; use approle
auto_auth {
  method "github" { mount_path = "auth/github" config { role = "foobar" } }
}
