# SPDX-License-Identifier: Apache-2.0
# A parameter sweep: six trials with one GPU each, two at a time.
job "sweep" {
  type = "batch"

  group "trial" {
    count            = 6
    max_concurrent   = 2
    max_run_duration = "1h"

    task "train" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo trial $NOMAD_ALLOC_INDEX on $CUDA_VISIBLE_DEVICES"]
      }

      resources {
        device "nvidia/gpu" {}
      }
    }
  }
}
