# SPDX-License-Identifier: Apache-2.0
# drover job run example.nomad.hcl
# Install the plugin on a client first (see README.md), with this block in the agent's configuration:
#   plugin "drover-device-@NAME@" { config { paths = ["/dev/zero"] } }
job "example" {
  group "example" {
    task "example" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo I have $NODE_PATHS; sleep 3600"]
      }

      resources {
        cpu    = 100
        memory = 32

        device "@NAME@/node" {
          count = 1
        }
      }
    }
  }
}
