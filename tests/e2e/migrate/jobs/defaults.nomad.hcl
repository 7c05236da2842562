# SPDX-License-Identifier: Apache-2.0
# Blocks that are left to their defaults, which Nomad and drover fill in separately.
job "defaults" {
  ui {}
  group "app" {
    consul {}
    disconnect {}
    scaling { max = 3 }
    network {
      mode = "bridge"
      dns {}
      port "http" {}
    }
    volume "data" {
      type   = "host"
      source = "data"
    }
    service {
      port = "http"
      weights {}
      check_restart { limit = 2 }
      check {
        type     = "tcp"
        interval = "10s"
        timeout  = "2s"
      }
    }
    task "app" {
      driver      = "external"
      kill_signal = "SIGINT"
      config {}
      vault {}
      identity { env = true }
      identity {
        name          = "other"
        aud           = ["other"]
        file          = true
        ttl           = "1h"
        change_mode   = "signal"
        change_signal = "sigusr1"
      }
      artifact { source = "http://127.0.0.1:1/file" }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      template {
        data        = "{{ key \"a\" }}"
        destination = "local/a"
        change_mode = "signal"
        wait { min = "1s" }
      }
      service {
        name = "${TASK}-admin"
        check {
          type     = "script"
          command  = "true"
          interval = "10s"
          timeout  = "2s"
        }
      }
    }
  }
  group "plain" {
    update { max_parallel = 0 }
    disconnect { lost_after = "0s" }
    scaling {
      max = 3
      policy {}
    }
    network {
      mbits = 0
      port "http" {}
    }
    task "plain" {
      driver = "external"
      template {
        data        = "text"
        destination = "local/a"
      }
      service {
        provider = "nomad"
        port     = "http"
        check {
          type     = "http"
          path     = "/"
          interval = "10s"
          timeout  = "2s"
        }
      }
    }
  }
}
