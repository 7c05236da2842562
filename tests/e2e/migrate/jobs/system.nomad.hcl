# SPDX-License-Identifier: Apache-2.0
job "system" {
  type = "system"
  group "agent" {
    task "agent" {
      driver = "external"
      config {
        ratio = 0.5
        limit = 4096
        mount { options = [1, "two", true] }
      }
      resources {
        cores = 1
        device "gpu" {}
      }
    }
  }
}
