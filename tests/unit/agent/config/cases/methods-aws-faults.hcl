# expect error 9: aws has no role; add it to the method's config block
# expect error 10: type "ec2" of the aws method is not supported; use type = "iam"
# expect error 11: "EU (Ireland)" is not an AWS region
# expect error 12: header_value contains a character that is not printable ASCII
# expect error 9: aws has no secret_key; set both access_key and secret_key
# expect error 13: access_key contains a space
auto_auth {
  method "aws" {
    config {
      type = "ec2"
      region = "EU (Ireland)"
      header_value = "vault\n"
      access_key = "AKIDEXAMPLE "
    }
  }
}
