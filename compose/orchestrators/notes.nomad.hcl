# The notes service on Nomad 1.7 or later with its Docker driver, and with the agent as a sidecar in each allocation:
#
#   nomad var put nomad/jobs/notes vault_ca=@vault-ca.pem && nomad job run notes.nomad.hcl
#
# First set the images' registry, Vault's address, and the host names that clients use (NOTESD_ALLOWED_HOST). Set up Vault with
# compose/vault/provision.py. Then allow the certificate's name, and create a role for this task in this Nomad namespace:
#
#   vault patch pki_int/roles/notes allowed_domains=notes.service.consul
#   vault auth enable -path=jwt-nomad jwt
#   vault write auth/jwt-nomad/config jwks_url=https://nomad.example:4646/.well-known/jwks.json
#   echo '{"bound_claims": {"nomad_namespace": "default", "nomad_job_id": "notes", "nomad_task": "agent"}}' | \
#         vault write auth/jwt-nomad/role/notes - role_type=jwt user_claim=nomad_job_id bound_audiences=vault \
#         token_policies=notes token_no_default_policy=true token_ttl=1h token_max_ttl=24h
job "notes" {
  group "notes" {
    count = 2

    # New connections keep arriving until the load balancers have noticed that the service is deregistered.
    shutdown_delay = "5s"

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

    # The agent starts before the app, and runs for as long as the app does.
    task "agent" {
      driver = "docker"
      user   = "64013:64013"
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }

      # Enough time to wait for the app and to revoke. Nomad's default is 5s.
      kill_timeout = "15s"

      # The app outlasts a restart of the agent, so do not let a few restarts fail the whole allocation.
      restart {
        delay = "2s"
        mode  = "delay"
      }

      env {
        LEASEKEEPER_SOCKET = "/alloc/leasekeeper/agent.sock"
      }

      # Nomad writes the identity to this task's own directory, so the app cannot use it to log in to Vault.
      identity {
        name = "vault"
        aud  = ["vault"]
        file = true
        ttl  = "1h"
      }

      # Every task can write to /alloc, so the socket gets a directory that belongs to the agent.
      config {
        image           = "localhost/leasekeeper/agent:3.0.0"
        command         = "sh"
        args            = ["-c", "install -d -m 0710 -g notes /alloc/leasekeeper && exec leasekeeperd -config /etc/leasekeeper/agent.hcl"]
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
      # Nomad replaces the file before the token expires.
      remove_jwt_after_reading = false
    }
  }
}

listener "unix" {
  address      = "/alloc/leasekeeper/agent.sock"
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

# /secrets is a tmpfs that only this task mounts. A restarted agent adopts the token and leases from it. When the allocation
# stops, the app has exited first, and they are revoked.
state_dir = "/secrets/state"
on_stop   = "auto"
END
      }

      resources {
        cpu    = 50
        memory = 128
      }
    }

    task "app" {
      driver = "docker"
      user   = "64014:64014"

      # notesd takes up to 10s to finish its requests.
      kill_timeout = "15s"

      env {
        NOTESD_AGENT = "/alloc/leasekeeper/agent.sock"
        # Other Host names get 421, which stops DNS rebinding. Add those of your load balancer. The check uses the node's address.
        NOTESD_ALLOWED_HOST = "notes.service.consul [${NOMAD_IP_http}]"
      }

      config {
        image           = "localhost/leasekeeper/app-mariadb:3.0.0"
        args            = ["--listen", "http://0.0.0.0:5000", "--listen", "https://0.0.0.0:5443", "--consumer", "app"]
        ports           = ["http", "https"]
        readonly_rootfs = true
        cap_drop        = ["all"]
        security_opt    = ["no-new-privileges"]
        pids_limit      = 200
      }

      resources {
        cpu    = 100
        memory = 128
      }
    }
  }
}
