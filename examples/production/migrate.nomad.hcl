# SPDX-License-Identifier: Apache-2.0
# A schema migration. See docs/start/production-services.md.
variable "sql" {
  default = "CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY)"
}

job "migrate" {
  type = "batch"

  group "migrate" {
    restart {
      attempts = 0
    }

    reschedule {
      attempts = 0
    }

    task "psql" {
      driver = "exec"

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
        PGSERVICE     = "shop"
        PGSERVICEFILE = "${NOMAD_SECRETS_DIR}/pg_service.conf"
      }

      config {
        command = "/usr/bin/psql"
        args    = ["--command", var.sql]
      }

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
