# SPDX-License-Identifier: Apache-2.0
# A training run on two machines with four GPUs each. Both start, or neither does.
job "training" {
  type = "batch"

  # Use one NVLink domain if possible, or else one rack.
  gang "training" {
    preferred_topology = ["${attr.gpu.nvlink_domain}", "${meta.rack}"]
  }

  group "workers" {
    count = 2
    gang  = "training"

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    # When one worker fails, the others exit too. Restart them together, on the GPUs held for them.
    restart {
      attempts = 0
    }
    reschedule {
      attempts = 5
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

      # Put your own here: torchrun --nnodes $NNODES --node-rank $NODE_RANK --nproc-per-node 4
      #   --master-addr $MASTER_ADDR --master-port $MASTER_PORT train.py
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
