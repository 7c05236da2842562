# SPDX-License-Identifier: Apache-2.0
# Runs nginx in a microVM. The node needs a kernel: see docs/reference/drivers/microvm.md.
job "microvm" {
  group "web" {
    network {
      mode = "bridge"
      port "http" {
        to = 80
      }
    }

    task "nginx" {
      driver = "microvm"

      config {
        image = "nginx:1.27"
      }

      resources {
        cpu    = 500
        memory = 256
      }
    }
  }
}
