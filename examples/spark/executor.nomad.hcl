# SPDX-License-Identifier: Apache-2.0
# One Spark executor. `spark-submit --master spark-drover:spark-executor` dispatches this job as often as it needs.
variables {
  name       = "spark-executor"
  spark_home = "/usr/local/spark"
  cpu        = 2000 # MHz
  memory     = 2048 # MB, for spark.executor.memory, the JVM's overhead and Python workers
  gpus       = 0
  limit      = "4h"
  namespace  = "{}" # the output of `drover namespace inspect NAME`
}

locals {
  volumes = try([for volume in jsondecode(var.namespace).Runs.Volumes : volume], [])
}

job "spark-executor" {
  id   = var.name
  name = var.name
  type = "batch"

  parameterized {
    payload = "required"
  }

  group "executor" {
    max_run_duration = var.limit

    # The driver replaces lost executors itself, because Spark never reuses an executor's ID.
    requeue = false
    restart {
      attempts = 0
    }
    reschedule {
      attempts = 0
    }

    # Shuffle files and cached blocks.
    ephemeral_disk {
      size = 1024
    }

    # Other executors fetch blocks from this port.
    network {
      port "blocks" {}
    }

    dynamic "volume" {
      for_each = local.volumes
      labels   = [volume.value.Name]
      content {
        type      = "host"
        source    = volume.value.Name
        read_only = volume.value.ReadOnly
      }
    }

    task "executor" {
      driver      = "exec"
      kill_signal = "SIGTERM"

      # The driver sends a script that starts the JVM.
      dispatch_payload {
        file = "executor.sh"
      }

      env {
        SPARK_HOME = var.spark_home
      }

      config {
        command = "/bin/sh"
        args    = ["${NOMAD_TASK_DIR}/executor.sh"]

        # Otherwise, output to a path outside the volumes would succeed and be lost.
        readonly_rootfs = true
      }

      dynamic "volume_mount" {
        for_each = local.volumes
        content {
          volume      = volume_mount.value.Name
          destination = volume_mount.value.Path
        }
      }

      resources {
        cpu    = var.cpu
        memory = var.memory

        dynamic "device" {
          for_each = var.gpus > 0 ? ["nvidia/gpu"] : []
          labels   = [device.value]
          content {
            count = var.gpus
          }
        }
      }
    }
  }
}
