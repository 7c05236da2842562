# SPDX-License-Identifier: Apache-2.0
# Forbids raw_exec, which runs tasks without isolation. Rules also see the tasks that `sidecar_task` blocks create.
rule "no-raw-exec" {
  each          = "task"
  condition     = task.Driver != "raw_exec"
  error_message = "raw_exec is not allowed: use exec or docker"
}
