# SPDX-License-Identifier: Apache-2.0
# A torchrun job on two machines with four GPUs each. Both start, or neither does.
variables {
  nodes = 2
  gpus  = 4 # on each node
}

job "training" {
  type = "batch"

  # Use one NVLink domain if possible, or else one rack.
  gang "training" {
    preferred_topology = ["${attr.gpu.nvlink_domain}", "${meta.rack}"]
  }

  group "workers" {
    count            = var.nodes
    gang             = "training"
    max_run_duration = "4h"

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    # If your script resumes from checkpoints, allow reschedule attempts. Each restarts all workers together.
    restart {
      attempts = 0
    }
    reschedule {
      attempts = 0
    }

    network {
      port "rendezvous" {}
    }

    task "train" {
      driver = "exec"

      config {
        command = "torchrun"
        args = [
          "--nnodes=${DROVER_GANG_SIZE}",
          "--node-rank=${DROVER_GANG_RANK}",
          "--nproc-per-node=${var.gpus}",
          "--master-addr=${DROVER_GANG_LEADER_IP}",
          "--master-port=${DROVER_GANG_LEADER_PORT_rendezvous}",
          "local/train.py",
        ]
      }

      # Replace this with your own script.
      template {
        destination = "local/train.py"
        data        = <<-EOF
          import os, socket, torch, torch.distributed as dist
          device = f"cuda:{os.environ['LOCAL_RANK']}" if torch.cuda.is_available() else "cpu"
          dist.init_process_group("gloo" if device == "cpu" else "nccl")
          total = torch.tensor(dist.get_rank() + 1, device=device)
          dist.all_reduce(total)
          print(f"rank {dist.get_rank()} on {socket.gethostname()}: the sum is {total.item()}")
          dist.destroy_process_group()
        EOF
      }

      resources {
        cpu    = 4000
        memory = 8192
        device "nvidia/gpu" {
          count = var.gpus
        }
      }
    }
  }
}
