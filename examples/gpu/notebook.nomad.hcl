# SPDX-License-Identifier: Apache-2.0
# A notebook that prefers a small MIG instance, and falls back to 16 GiB of any GPU.
job "notebook" {
  priority = 30

  group "notebook" {
    network {
      port "http" {}
    }

    task "jupyter" {
      driver = "exec"

      # Put your own here: jupyter lab --port $NOMAD_PORT_http
      config {
        command = "/bin/sh"
        args    = ["-c", "echo notebook on $CUDA_VISIBLE_DEVICES; exec sleep 86400"]
      }

      resources {
        device "nvidia/gpu" {
          constraint {
            attribute = "${device.model}"
            operator  = "regexp"
            value     = "MIG"
          }

          otherwise "nvidia/gpu" {
            memory = "16 GiB"
          }
        }
      }
    }
  }
}
