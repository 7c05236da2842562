# SPDX-License-Identifier: Apache-2.0
# Two model servers with 20 GiB each, on one card.
job "inference" {
  group "models" {
    network {
      port "chat" {}
      port "embeddings" {}
    }

    dynamic "task" {
      for_each = ["chat", "embeddings"]
      labels   = [task.value]

      content {
        driver = "exec"

        service {
          name     = task.value
          port     = task.value
          provider = "nomad"
        }

        # Put your server here, and limit its GPU memory to $DROVER_GPU_MEMORY_MB.
        config {
          command = "/bin/sh"
          args    = ["-c", "echo serving with $DROVER_GPU_MEMORY_MB MiB of $CUDA_VISIBLE_DEVICES; exec sleep 86400"]
        }

        resources {
          device "nvidia/gpu" {
            memory = "20 GiB"
          }
        }
      }
    }
  }
}
