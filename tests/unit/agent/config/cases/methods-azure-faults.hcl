# expect error 5: azure has no resource; add it to the method's config block
# expect error 8: azure has both object_id and client_id; keep one
auto_auth {
  method "azure" {
    config {
      role = "app"
      object_id = "a"
      client_id = "b"
    }
  }
}
