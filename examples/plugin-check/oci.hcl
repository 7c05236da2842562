# SPDX-License-Identifier: Apache-2.0
# Tasks for `drover plugin check -config` with the oci driver. The node must be able to pull the image.
task "running" {
  config {
    image   = "busybox:1.36"
    command = "/bin/sleep"
    args    = ["3600"]
  }
}

task "ending" {
  config {
    image        = "busybox:1.36"
    command      = "/bin/sh"
    args         = ["-c", "echo drover-check; sleep 0.3; exit 3"]
    network_mode = "none"
  }

  exit_code = 3
  stdout    = "drover-check"
}
