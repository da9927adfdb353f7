# expect error 7: jwt_exp must be a whole number of minutes, at most 60
auto_auth {
  method "gcp" {
    config {
      type = "iam"
      role = "app"
      jwt_exp = 5.0
    }
  }
}
