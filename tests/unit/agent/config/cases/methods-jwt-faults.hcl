# expect error 8: jwt has no path; add it to the method's config block
# expect error 8: jwt has no role; add it to the method's config block
# expect error 9: unknown key "rôle" in config of method "jwt"
# expect error 10: "jwt_read_period" is not a duration: soon
# expect error 11: "remove_jwt_after_reading" is
auto_auth {
  method "jwt" {
    config {
      "rôle" = "notes"
      jwt_read_period = "soon"
      remove_jwt_after_reading = "perhaps"
    }
  }
}
