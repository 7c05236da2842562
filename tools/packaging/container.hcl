# SPDX-License-Identifier: Apache-2.0
# The container image's /etc/drover.d/agent.hcl: one agent that is both server and client.
data_dir = "/var/lib/drover"

# A published port does not reach the container's loopback interface. Anyone who reaches port 4646 or 4647 can run
# programs as root, until you enable TLS and ACLs (docs/operating/acls.md).
bind_addr = "0.0.0.0"

server {
  enabled          = true
  bootstrap_expect = 1
}

client {
  enabled = true
}
