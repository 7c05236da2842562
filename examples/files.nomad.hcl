# SPDX-License-Identifier: Apache-2.0
# A small file server that takes the place of a release page or an S3 bucket. web.nomad.hcl downloads its
# stylesheet from here.
variable "driver" {
  default = "exec" # raw_exec needs neither root nor cgroups
}

job "files" {
  group "files" {
    shutdown_delay = "1s"

    update {
      min_healthy_time = "0s"
    }

    network {
      port "http" {
        static = 8001
      }
    }

    service {
      name     = "files"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/blue.css"
        interval = "10s"
        timeout  = "2s"
      }
    }

    task "server" {
      driver = var.driver

      template {
        destination = "local/blue.css"
        data        = "body { background: lightblue }"
      }

      template {
        destination = "local/green.css"
        data        = "body { background: lightgreen }"
      }

      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "--directory", "local", "--bind", "${NOMAD_IP_http}", "${NOMAD_PORT_http}"]
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
