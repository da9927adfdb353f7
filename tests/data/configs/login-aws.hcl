# bao agent: starts
# leasekeeperd: works, without credential_poll_interval

auto_auth {
  method "aws" {
    config = {
      type = "iam"
      role = "app"
      region = "eu-west-1"
      header_value = "vault.example.org"
      credential_poll_interval = 30
    }
  }
}

template {
  contents = "{{ with secret \"kv/app\" }}{{ .Data.password }}{{ end }}"
  destination = "/run/app/password"
}
