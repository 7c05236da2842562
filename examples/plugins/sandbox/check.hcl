# SPDX-License-Identifier: Apache-2.0
# Tasks for `drover plugin check -config`.
task "running" {
  config { script = "exec sleep 3600" }
}

task "ending" {
  config { script = "echo drover-check; sleep 0.3; exit 3" }
  exit_code = 3
  stdout    = "drover-check"
}
