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

# These checks inspect the hypervisor's process, and cannot see the task's.
skip "runtime/environment" {
  reason = "applies inside the guest"
}

skip "runtime/stdout" {
  reason = "applies inside the guest"
}

skip "runtime/stderr" {
  reason = "applies inside the guest"
}

skip "runtime/user" {
  reason = "applies inside the guest"
}

skip "runtime/directories" {
  reason = "applies inside the guest"
}

skip "runtime/dns" {
  reason = "applies inside the guest"
}
