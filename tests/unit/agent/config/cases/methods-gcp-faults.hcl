# expect error 7: gcp has no role; add it to the method's config block
# expect error 9: service_account contains a space
# expect error 10: jwt_exp is in minutes, and Vault accepts at most 60
# expect error 11: credentials is not a service account key in JSON format
auto_auth {
  method "gcp" {
    config {
      type = "iam"
      service_account = "app@project.iam.gserviceaccount.com "
      jwt_exp = 900
      credentials = "/etc/key.json"
    }
  }
}
