# expect error 3: auth method "oci" is not supported; use approle
auto_auth {
  method {
    type = "oci"
    config { role = "foobar" }
  }
}
