# SPDX-License-Identifier: Apache-2.0
# A task with a device: the scheduler chooses a node that has one, its device plugin says what the task needs to use it.
# "gpu", "vendor/gpu" or "vendor/gpu/name" say which; a constraint may choose by the attributes that the plugin tells.
# This one comes from the device plugin for tests: build it (`cmake --preset release`, `ninja -C build/release
# drover-device-mock`), add this block to the agent's configuration, and run
# `drover plugin install build/release/lib/drover/test-plugins/drover-device-mock -sha256 SUM`:
#   plugin "mock" {
#     config {
#       group {
#         name  = "x1"
#         ids   = ["d0"]
#         texts = { model = "X1" }
#       }
#     }
#   }
job "device-example" {
  group "app" {
    task "show" {
      driver = "raw_exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo \"devices: $MOCK_DEVICES\"; exec sleep 3600"]
      }

      resources {
        cpu    = 50
        memory = 32

        device "mock/gpu" {
          count = 1

          constraint {
            attribute = "${device.attr.model}"
            value     = "X1"
          }
        }
      }
    }
  }
}
