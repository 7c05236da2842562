# SPDX-License-Identifier: Apache-2.0
# Tasks for `drover plugin check -config` with the microvm driver. The node must be able to pull the image.
plugin {
  kernel      = "/vmlinuz"
  accelerator = "tcg"
}

task "running" {
  config {
    image = "busybox:1.36"
    args  = ["sleep", "3600"]
  }
}

task "ending" {
  config {
    image = "busybox:1.36"
    args  = ["sh", "-c", "echo drover-check; exit 3"]
  }

  exit_code = 3
  stdout    = "drover-check"
}

skip "runtime/directories" {
  reason = "the guest has copies of them"
}
