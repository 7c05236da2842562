# SPDX-License-Identifier: Apache-2.0
# For `drover plugin check -config`. Create the image first: ../make-image /srv/images/busybox
plugin {
  image_dir = "/srv/images"
}

task "running" {
  config {
    image   = "busybox"
    command = "/bin/sleep"
    args    = ["3600"]
  }
}

task "ending" {
  config {
    image   = "busybox"
    command = "/bin/sh"
    args    = ["-c", "echo drover-check; sleep 0.3; exit 3"]
  }

  exit_code = 3
  stdout    = "drover-check"
}
