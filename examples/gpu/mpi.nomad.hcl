# SPDX-License-Identifier: Apache-2.0
# An Open MPI job with one process for each GPU. Rank 0 runs mpirun, and the job ends when mpirun does.
variables {
  nodes = 2
  gpus  = 4 # on each node
}

job "mpi" {
  type = "batch"

  gang "mpi" {
    completion = "leader"
  }

  group "nodes" {
    count            = var.nodes
    gang             = "mpi"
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

    task "mpi" {
      driver      = "exec"
      kill_signal = "SIGTERM"

      # `drover gang` authenticates with the task's own identity.
      identity {
        env = true
      }

      # mpirun writes its remote commands for this shell.
      env {
        SHELL = "/bin/sh"
      }

      # mpirun starts its processes with `drover gang exec` in place of ssh. The other members only wait.
      config {
        command = "/bin/sh"
        args = ["-ec", <<-EOF
          [ $DROVER_GANG_RANK = 0 ] || { trap exit TERM; sleep infinity & wait; }
          drover gang hosts | sed 's/$/ slots=${var.gpus}/' >local/hosts
          exec mpirun --hostfile local/hosts --mca plm_rsh_agent "drover gang exec" --bind-to none \
            python3 $NOMAD_TASK_DIR/main.py
        EOF
        ]
      }

      # Replace this with your own program.
      template {
        destination = "local/main.py"
        data        = <<-EOF
          import socket
          from mpi4py import MPI
          hosts = MPI.COMM_WORLD.gather(socket.gethostname())
          if hosts:
              print("processes ran on", *sorted(hosts))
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
