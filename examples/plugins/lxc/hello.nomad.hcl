# SPDX-License-Identifier: Apache-2.0
# Prints one line from an LXC container.
job "hello" {
  type = "batch"

  task "hello" {
    driver = "lxc"

    config {
      image   = "busybox"
      command = "sh"
      args    = ["-c", "echo hello from $(id -un)"]
    }
  }
}
