# SPDX-License-Identifier: Apache-2.0
# A Ray cluster that exists for one script. Rank 0 is the head node, and the job ends when the script does.
# First store the token with which its nodes authenticate:
#   openssl rand -hex 32 | drover var put nomad/jobs/ray token=-
variables {
  nodes = 2
  cpus  = 2 # on each node
  gpus  = 4
}

job "ray" {
  type = "batch"

  gang "ray" {
    completion = "leader"
  }

  group "nodes" {
    count            = var.nodes
    gang             = "ray"
    max_run_duration = "4h"

    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }

    restart {
      attempts = 0
    }
    reschedule {
      attempts = 0
    }

    network {
      port "gcs" {}
    }

    task "ray" {
      driver = "exec"

      env {
        RAY_ADDRESS         = "${DROVER_GANG_LEADER_IP}:${DROVER_GANG_LEADER_PORT_gcs}"
        RAY_AUTH_MODE       = "token"
        RAY_AUTH_TOKEN_PATH = "${NOMAD_SECRETS_DIR}/ray-token"
      }

      template {
        destination = "secrets/ray-token"
        data        = "{{ with nomadVar \"nomad/jobs/ray\" }}{{ .token }}{{ end }}"
        change_mode = "noop"
      }

      # Worker ports of 0 are picked by the kernel, so that several Ray clusters can share a node.
      config {
        command = "/bin/sh"
        args = ["-ec", <<-EOF
          set -- --node-ip-address=$NOMAD_IP_gcs --num-cpus=${var.cpus} --num-gpus=${var.gpus} \
            --min-worker-port=0 --max-worker-port=0 --disable-usage-stats
          [ $DROVER_GANG_RANK = 0 ] || exec ray start --address=$RAY_ADDRESS --block "$@"
          ray start --head --port=$NOMAD_PORT_gcs --include-dashboard=false "$@"
          exec python3 local/main.py
        EOF
        ]
      }

      # Replace this with your own script.
      template {
        destination = "local/main.py"
        data        = <<-EOF
          import os, socket, ray
          ray.init()
          # The placement group is ready when all nodes have joined.
          nodes = int(os.environ["DROVER_GANG_SIZE"])
          group = ray.util.placement_group([{"CPU": 1, "GPU": 1}] * nodes, strategy="STRICT_SPREAD")
          ray.get(group.ready())
          where = ray.remote(lambda: socket.gethostname())
          strategy = ray.util.scheduling_strategies.PlacementGroupSchedulingStrategy
          tasks = [where.options(num_gpus=1, scheduling_strategy=strategy(group, i)).remote() for i in range(nodes)]
          print("tasks ran on", *sorted(ray.get(tasks)))
        EOF
      }

      resources {
        cpu    = 2000 * var.cpus
        memory = 8192
        device "nvidia/gpu" {
          count = var.gpus
        }
      }
    }
  }
}
