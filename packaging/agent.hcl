# SPDX-License-Identifier: Apache-2.0
# /etc/drover.d/agent.hcl: a server and client in one, for a first machine. See docs/operating/agent.md for the keys.
data_dir = "/var/lib/drover"

# Whoever reaches port 4646 or 4647 of this address runs programs on the machine, as root, until the cluster has
# certificates and tokens: ten commands, in docs/operating/acls.md. Before that, let only machines that you trust
# reach them, by a firewall or by binding the address of a private network.
bind_addr = "0.0.0.0"

# On a worker, remove this block and add servers = ["SERVER:4647"] to the client block. Otherwise the machine starts a
# cluster of its own.
server {
  enabled          = true
  bootstrap_expect = 1
}

client {
  enabled = true
}

# raw_exec runs commands as root without isolation, so it is off unless an operator says so.
# plugin "raw_exec" {
#   config {
#     enabled = true
#   }
# }
