# expect error 3: auth method "kerberos" is not supported; use ldap
auto_auth {
  method {
    type = "kerberos"
    config { role = "foobar" }
  }
}
