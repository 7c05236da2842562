# SPDX-License-Identifier: Apache-2.0
# What `drover plugin check -config` needs to try the docker driver: an image that the daemon has or can pull.
plugin {
  endpoint = "unix:///var/run/docker.sock"
}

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
