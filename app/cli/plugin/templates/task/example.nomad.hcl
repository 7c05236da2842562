# SPDX-License-Identifier: Apache-2.0
# drover job run example.nomad.hcl
# Install the plugin on a client first; see README.md.
job "example" {
  group "example" {
    task "example" {
      driver = "@NAME@"

      config {
        command = "/bin/sh"
        args    = ["-c", "while :; do date; sleep 5; done"]
      }

      resources {
        cpu    = 100
        memory = 32
      }
    }
  }
}
