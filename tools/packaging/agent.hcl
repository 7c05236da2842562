# SPDX-License-Identifier: Apache-2.0
# The base configuration of the agent. Package upgrades never change /etc/drover.d.
#
# To make this machine a server or a client, run `drover cluster init` or `drover cluster join`. They write cluster.hcl,
# which overrides this file. See /usr/share/doc/drover/docs/start/first-cluster.md.
data_dir = "/var/lib/drover"

# Enable TLS and ACLs before you bind another address. Without them, anyone who reaches the agent can run programs as root.
bind_addr = "127.0.0.1"

# raw_exec runs commands as root without isolation, so it is disabled by default.
# plugin "raw_exec" {
#   config {
#     enabled = true
#   }
# }
