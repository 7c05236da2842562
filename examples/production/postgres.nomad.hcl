# SPDX-License-Identifier: Apache-2.0
# PostgreSQL on a host volume. See docs/start/production-services.md.
job "postgres" {
  group "postgres" {
    volume "data" {
      type   = "host"
      source = "postgres"
      sticky = true
    }

    network {
      port "sql" {}
    }

    service {
      name     = "postgres"
      provider = "nomad"
      port     = "sql"

      check {
        type     = "tcp"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "postgres" {
      driver       = "exec"
      kill_signal  = "SIGINT" # a fast shutdown
      kill_timeout = "30s"

      volume_mount {
        volume      = "data"
        destination = "/data"
      }

      template {
        destination = "secrets/password"
        change_mode = "noop" # only initdb reads it
        data        = "{{ with nomadVar \"shop/database\" }}{{ .password }}{{ end }}"
      }

      config {
        command = "/bin/sh"
        args = ["-ec", <<EOT
for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
if [ ! -d /data/cluster ]; then
  rm -rf /data/new
  initdb -D /data/new -U postgres -E UTF8 -A scram-sha-256 --pwfile=/secrets/password
  echo 'host all all all scram-sha-256' >>/data/new/pg_hba.conf
  mv /data/new /data/cluster
fi
exec postgres -D /data/cluster -k /tmp -h "$NOMAD_IP_sql" -p "$NOMAD_PORT_sql"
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
