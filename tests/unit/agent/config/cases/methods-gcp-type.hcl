# expect error 4: type "gke" of the gcp method is not supported; use "gce" or "iam"
auto_auth {
  method "gcp" {
    config { type = "gke", role = "app" }
  }
}
