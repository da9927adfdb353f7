# expect error 5: ldap has no username; add it to the method's config block
# expect error 5: ldap has no password_file_path; add it to the method's config block
# expect error 7: unknown key "password" in config of method "ldap"
# expect error 6: "password_read_period" is not a duration: soon
auto_auth { method "ldap" { config {
  password_read_period = "soon"
  password = "secret"
} } }
