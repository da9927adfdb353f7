# expect error 5: kubernetes has no role; add it to the method's config block
# expect error 5: kubernetes has no token_path; add it to the method's config block
auto_auth {
  method "kubernetes" {
    config { token_path = "" }
  }
}
