# SPDX-License-Identifier: Apache-2.0
# A nightly dump of the database, kept for two weeks. See docs/start/production-services.md.
job "backup" {
  type = "batch"

  periodic {
    crons            = ["0 3 * * *"]
    prohibit_overlap = true
  }

  group "backup" {
    volume "data" {
      type   = "host"
      source = "backups"
    }

    task "dump" {
      driver = "exec"

      volume_mount {
        volume      = "data"
        destination = "/data"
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
        PGSERVICE     = "shop"
        PGSERVICEFILE = "${NOMAD_SECRETS_DIR}/pg_service.conf"
      }

      config {
        command = "/bin/sh"
        args = ["-ec", <<EOT
pg_dump --file=/data/partial
mv /data/partial "/data/shop-$(date +%F).sql"
find /data -name 'shop-*.sql' -mtime +14 -delete
EOT
        ]
      }

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
