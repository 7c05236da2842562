# SPDX-License-Identifier: Apache-2.0
# A web application with secrets. See docs/start/production-services.md.
variable "release" {
  default = "1"
}

job "shop" {
  dependency "migrate" {}

  spread {
    attribute = "${node.unique.id}"
    weight    = 100
  }

  group "web" {
    count          = 3
    shutdown_delay = "3s" # for Traefik to notice the deregistration

    update {
      max_parallel      = 1
      min_healthy_time  = "4s"
      healthy_deadline  = "25s"
      progress_deadline = "40s"
      template_deadline = "4h" # time to correct a secret that breaks the application
      auto_revert       = true
    }

    network {
      port "http" {}
    }

    service {
      name         = "shop"
      provider     = "nomad"
      port         = "http"
      passing_only = true
      tags         = ["traefik.enable=true", "traefik.http.routers.shop.rule=PathPrefix(`/`)"]

      # It does not use the database, whose outage would otherwise remove all instances.
      check {
        type     = "http"
        path     = "/"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "web" {
      driver = "exec"

      template {
        destination = "local/shop.py"
        data        = file("shop.py")
      }

      # parseJSON keeps a malformed value away from the application.
      template {
        destination = "secrets/settings.json"
        data        = "{{ with nomadVar \"nomad/jobs/shop\" }}{{ .settings.Value | parseJSON | toJSON }}{{ end }}"
      }

      # psql reads this file for each connection, so a new address needs no restart.
      template {
        destination = "secrets/pg_service.conf"
        change_mode = "noop"
        data        = <<EOT
[shop]
user=postgres
password={{ with nomadVar "shop/database" }}{{ .password }}{{ end }}
connect_timeout=2
{{ range nomadService "postgres" -}}
host={{ .Address }}
port={{ .Port }}
{{ end -}}
EOT
      }

      env {
        RELEASE       = var.release
        PGSERVICE     = "shop"
        PGSERVICEFILE = "${NOMAD_SECRETS_DIR}/pg_service.conf"
      }

      config {
        command = "/usr/bin/python3"
        args    = ["/local/shop.py"]
      }

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
