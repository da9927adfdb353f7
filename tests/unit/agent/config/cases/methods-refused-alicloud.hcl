# expect error 3: auth method "alicloud" is not supported; use approle
auto_auth {
  method {
    type = "alicloud"
    config { role = "foobar" }
  }
}
