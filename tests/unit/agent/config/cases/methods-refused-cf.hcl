# expect error 3: auth method "cf" is not supported; use cert with the files that CF_INSTANCE_CERT
auto_auth {
  method {
    type = "cf"
    config { role = "foobar" }
  }
}
