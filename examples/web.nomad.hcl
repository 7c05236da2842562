# SPDX-License-Identifier: Apache-2.0
# A web application: two instances on dynamic ports, with a page rendered from a variable. ./drover-up runs it:
#   drover var put nomad/jobs/web title="Hello from drover"
#   drover job run examples/files.nomad.hcl
#   drover job run examples/web.nomad.hcl
variable "colour" {
  default = "blue"
}

variable "driver" {
  default = "exec" # raw_exec needs neither root nor cgroups
}

job "web" {
  group "web" {
    count          = 2
    shutdown_delay = "1s" # between deregistering an instance and stopping it

    # A rolling update replaces one instance at a time, and waits for its health check.
    update {
      max_parallel     = 1
      min_healthy_time = "1s"
    }

    network {
      port "http" {}
    }

    service {
      name     = "web"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "10s"
        timeout  = "2s"
      }
    }

    task "server" {
      driver = var.driver

      artifact {
        source      = "http://127.0.0.1:8001/${var.colour}.css"
        destination = "local/site"
      }

      # Re-rendered when the variable changes. The server reads the file on each request, so it needs no restart.
      template {
        destination = "local/site/index.html"
        change_mode = "noop"
        data        = <<EOT
<link rel="stylesheet" href="${var.colour}.css">
<h1>{{ with nomadVar "nomad/jobs/web" }}{{ .title }}{{ end }}</h1>
<p>from instance {{ env "NOMAD_ALLOC_INDEX" }}, port {{ env "NOMAD_PORT_http" }}</p>
EOT
      }

      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "--directory", "local/site", "--bind", "${NOMAD_IP_http}", "${NOMAD_PORT_http}"]
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
