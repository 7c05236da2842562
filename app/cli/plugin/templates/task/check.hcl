# SPDX-License-Identifier: Apache-2.0
# The input of `drover plugin check`.
plugin {}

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
