# SPDX-License-Identifier: Apache-2.0
# Allows container images only from the listed registries.

# The registry must be literal text, because the client expands ${...} after admission. A Connect proxy's default
# image is such a variable, so jobs must name one in `sidecar_task`.
rule "registry" {
  each = "task"
  when = can(task.Config.image)

  # The slash keeps registry.example.com.other.net from matching.
  condition = contains([
    for prefix in ["registry.example.com/", "mirror.example.com:5000/"] :
    substr(task.Config.image, 0, strlen(prefix)) == prefix
  ], true)
  error_message = "image ${task.Config.image} is not from an allowed registry"
}

# An archive can give any name to any image.
rule "no-archive" {
  each          = "task"
  condition     = !can(task.Config.load)
  error_message = "load is not allowed: push the image to an allowed registry"
}
