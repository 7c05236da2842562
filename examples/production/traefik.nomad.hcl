# SPDX-License-Identifier: Apache-2.0
# The ingress proxy, on every node. See docs/start/production-services.md.
job "traefik" {
  type = "system"

  group "traefik" {
    update {
      max_parallel     = 1
      min_healthy_time = "4s"
      auto_revert      = true
    }

    network {
      port "http" {
        static = 8080
      }
    }

    service {
      name     = "traefik"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/ping"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "traefik" {
      driver       = "exec"
      kill_timeout = "15s" # for open requests to finish

      identity {
        env = true # Traefik reads NOMAD_TOKEN
      }

      config {
        command = "/usr/local/bin/traefik"
        args = [
          "--global.checknewversion=false",
          "--global.sendanonymoususage=false",
          "--entrypoints.web.address=${NOMAD_ADDR_http}",
          "--ping.entrypoint=web",
          "--providers.providersthrottleduration=500ms",
          "--providers.nomad.endpoint.address=unix://${NOMAD_SECRETS_DIR}/api.sock",
          "--providers.nomad.exposedbydefault=false",
          "--providers.nomad.watch=true",
        ]
      }

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
