# SPDX-License-Identifier: Apache-2.0
# A training run on two machines with four GPUs each. Both start, or neither does.
job "training" {
  type = "batch"

  group "workers" {
    count = 2
    gang  = "training"

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    network {
      port "rendezvous" {}
    }

    task "train" {
      driver = "exec"

      # Rendezvous settings for torchrun and similar launchers.
      env {
        MASTER_ADDR = "${DROVER_GANG_LEADER_IP}"
        MASTER_PORT = "${DROVER_GANG_LEADER_PORT_rendezvous}"
        NODE_RANK   = "${DROVER_GANG_RANK}"
        NNODES      = "${DROVER_GANG_SIZE}"
      }

      # Put your own here: torchrun --nnodes $NNODES --node-rank $NODE_RANK --nproc-per-node 4 train.py
      config {
        command = "/bin/sh"
        args    = ["-c", "echo rank $NODE_RANK of $NNODES meets at $MASTER_ADDR:$MASTER_PORT with $CUDA_VISIBLE_DEVICES; exec sleep 600"]
      }

      resources {
        device "nvidia/gpu" {
          count = 4
        }
      }
    }
  }
}
