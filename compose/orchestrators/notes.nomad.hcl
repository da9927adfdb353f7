# The notes service on Nomad 1.7 or later with its Docker driver, the agent as a sidecar in each allocation:
#
#   nomad var put nomad/jobs/notes vault_ca=@vault-ca.pem && nomad job run notes.nomad.hcl
#
# To be set before: the images' registry, and Vault's address. Vault needs what compose/vault/provision.py sets up, the certificate's
# name, and a role for Nomad's workload identities:
#
#   vault patch pki_int/roles/notes allowed_domains=notes.service.consul
#   vault auth enable -path=jwt-nomad jwt
#   vault write auth/jwt-nomad/config jwks_url=https://nomad.example:4646/.well-known/jwks.json
#   echo '{"bound_claims": {"nomad_job_id": "notes", "nomad_task": "agent"}}' | \
#         vault write auth/jwt-nomad/role/notes - role_type=jwt user_claim=nomad_job_id bound_audiences=vault token_policies=notes
job "notes" {
  group "notes" {
    count = 2

    network {
      port "http" {
        to = 5000
      }
      port "https" {
        to = 5443
      }
    }

    service {
      name     = "notes"
      port     = "http"
      provider = "nomad"
      check {
        type     = "http"
        path     = "/readyz"
        interval = "5s"
        timeout  = "5s"
      }
    }

    # It runs before the app and as long as the app does.
    task "agent" {
      driver = "docker"
      user   = "64013:64013"
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }

      # A file in this task's own folder: the app has no way to log in to Vault.
      identity {
        name = "vault"
        aud  = ["vault"]
        file = true
        ttl  = "1h"
      }

      config {
        image           = "leasekeeper/agent:0.4.0"
        group_add       = ["64014"]
        readonly_rootfs = true
        cap_drop        = ["all"]
        security_opt    = ["no-new-privileges"]
        pids_limit      = 200
        mount {
          type     = "bind"
          source   = "local"
          target   = "/etc/leasekeeper"
          readonly = true
        }
        # Memory that agent and app share, one for each allocation.
        mount {
          type   = "volume"
          source = "notes-run-${NOMAD_ALLOC_ID}"
          target = "/run/leasekeeper"
          volume_options {
            driver_config {
              name = "local"
              options {
                type   = "tmpfs"
                device = "tmpfs"
                o      = "size=8m,mode=0710,uid=64013,gid=64014,nosuid,nodev,noexec"
              }
            }
          }
        }
      }

      template {
        destination = "local/vault-ca.pem"
        data        = "{{ with nomadVar \"nomad/jobs/notes\" }}{{ .vault_ca }}{{ end }}"
      }
      template {
        destination   = "local/agent.hcl"
        change_mode   = "signal"
        change_signal = "SIGHUP"
        data          = <<END
vault {
  address = "https://vault.service.consul:8200"
  ca_cert = "/etc/leasekeeper/vault-ca.pem"
}

auto_auth {
  method "jwt" {
    mount_path = "auth/jwt-nomad"
    config {
      role = "notes"
      path = "/secrets/nomad_vault.jwt"
      # Nomad writes it anew before it ends.
      remove_jwt_after_reading = false
    }
  }
}

listener "unix" {
  address      = "/run/leasekeeper/agent.sock"
  socket_mode  = "0660"
  socket_group = "notes"
}

secret "db" {
  path  = "database/creds/notes"
  grace = "30s"
  allow { user = "notes" }
}

secret "dbinfo" {
  path    = "kv/notes/dbinfo"
  refresh = "5m"
  allow { user = "notes" }
}

certificate "tls" {
  path        = "pki_int/sign/notes"
  common_name = "notes.service.consul"
  ttl         = "24h"
  allow { user = "notes" }
}

# The state goes with the allocation, so token and leases go before it.
state_dir = "/run/leasekeeper/state"
on_stop   = "revoke"
END
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }

    task "app" {
      driver = "docker"
      user   = "64014:64014"

      config {
        image           = "leasekeeper/app-mariadb:0.4.0"
        args            = ["--listen", "http://0.0.0.0:5000", "--listen", "https://0.0.0.0:5443", "--consumer", "app"]
        ports           = ["http", "https"]
        readonly_rootfs = true
        cap_drop        = ["all"]
        security_opt    = ["no-new-privileges"]
        pids_limit      = 200
        mount {
          type     = "volume"
          source   = "notes-run-${NOMAD_ALLOC_ID}"
          target   = "/run/leasekeeper"
          readonly = true
          volume_options {
            driver_config {
              name = "local"
              options {
                type   = "tmpfs"
                device = "tmpfs"
                o      = "size=8m,mode=0710,uid=64013,gid=64014,nosuid,nodev,noexec"
              }
            }
          }
        }
      }

      resources {
        cpu    = 100
        memory = 128
      }
    }
  }
}
