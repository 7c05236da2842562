# SPDX-License-Identifier: Apache-2.0
# The input of `drover plugin check`.
plugin {
  spool_dir = "/run/@NAME@-check"
}

# Commands that begin and end an outage of the external system.
outside {
  disconnect = "mkdir -p /run/@NAME@-check && touch /run/@NAME@-check/offline"
  reconnect  = "rm /run/@NAME@-check/offline"
}

task "running" {
  config {
    command = "/bin/sleep"
    args    = ["3600"]
  }
}

task "ending" {
  config {
    command = "/bin/sh"
    args    = ["-c", "echo hello; sleep 0.3; exit 3"]
  }
  exit_code = 3
  stdout    = "hello"
}
