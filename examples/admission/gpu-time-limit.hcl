# SPDX-License-Identifier: Apache-2.0
# Limits groups that use a GPU to 24 hours. Only batch and sysbatch jobs can set max_run_duration.

rule "time-limit" {
  each = "task"

  # A device is named TYPE, VENDOR/TYPE or VENDOR/TYPE/MODEL, and may have fallbacks in `otherwise` blocks.
  when = contains(flatten([
    for device in task.Resources.Devices :
    [for name in flatten([device.Name, device.Otherwise[*].Name]) : split("/", name)]
  ]), "gpu")

  # A poststop task could keep the GPU after the limit.
  condition = (
    group.MaxRunDuration > 0 && group.MaxRunDuration <= 24 * 3600 * 1e9 &&
    !contains([for other in group.Tasks : try(other.Lifecycle.Hook, "")], "poststop")
  )
  error_message = "a group with a GPU needs a max_run_duration of at most 24h, and no poststop task"
}

# These options can expose a GPU without a device block. Their values may be interpolated, so any use is refused.
# Tasks also reach GPUs under raw_exec, and where NVIDIA's runtime is Docker's default: avoid both.
rule "no-direct-access" {
  each          = "task"
  condition     = !can(task.Config.devices) && !can(task.Config.runtime) && !can(task.Config.privileged)
  error_message = "devices, runtime and privileged are not allowed: request GPUs with a device block"
}
