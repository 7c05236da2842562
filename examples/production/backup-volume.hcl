# SPDX-License-Identifier: Apache-2.0
# A directory on one node, owned by the user that runs exec tasks.
type      = "host"
name      = "backups"
plugin_id = "mkdir"

parameters {
  uid  = 65534
  gid  = 65534
  mode = "0700"
}

capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
