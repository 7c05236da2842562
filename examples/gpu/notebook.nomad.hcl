# SPDX-License-Identifier: Apache-2.0
# A notebook that prefers a small MIG instance, and falls back to 16 GiB of any GPU. As a batch job with a time
# limit, it takes its turn in the queue, and a forgotten notebook frees its GPU.
job "notebook" {
  type     = "batch"
  priority = 30

  group "notebook" {
    max_run_duration = "8h"

    restart {
      attempts = 0
    }
    reschedule {
      attempts = 0
    }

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
