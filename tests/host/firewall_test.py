# SPDX-License-Identifier: Apache-2.0
"""Bridge networks work under firewalld, and `drover doctor` names an nftables chain that blocks them."""
import re
import socket
import unittest

from host_cluster import Cluster, install, shell_job
from host_image import FULL
from machine import GATEWAY, Machine, wait

DROPPING_TABLE = """table inet hardened {
  chain forward { type filter hook forward priority 0; policy drop; }
}
"""


class Firewall(unittest.TestCase):
    def test_firewalld_and_a_dropping_chain(self) -> None:
        with Machine(FULL, qemu=True) as machine, socket.create_server((GATEWAY, 0)) as server:
            install(machine)
            machine.write("/etc/drover.d/drivers.hcl", 'client { options = { "driver.allowlist" = "exec,oci" } }')
            cluster = Cluster(machine)
            machine.run("systemctl start firewalld\n"
                        "firewall-cmd --permanent --add-port=4646/tcp; firewall-cmd --reload")
            alloc = cluster.run_job(shell_job("idle", "sleep 3600", Networks=[{"Mode": "bridge"}]))

            def connect() -> str:
                return cluster.cli("alloc", "exec", "-i=false", alloc, "bash", "-c",
                                   f": > /dev/tcp/{GATEWAY}/{server.getsockname()[1]} && echo connected")

            self.assertEqual(connect(), "connected\n")
            self.assertRegex(machine.attempt("drover doctor").stdout, r"ok +bridge +nomad: .*\n *ok +bridge +drover0")
            machine.run("systemctl restart firewalld")
            wait("the bridge's zone", connect)

            machine.run("systemctl stop firewalld; nft -f -", DROPPING_TABLE)
            report = machine.attempt("drover doctor").stdout
            self.assertIn("`inet hardened forward`", report)
            machine.run("\n".join(re.findall(r"nft insert .*", report)))
            self.assertNotRegex(machine.attempt("drover doctor").stdout, "warning +bridge")
            wait("a connection", connect)


if __name__ == "__main__":
    unittest.main(verbosity=2)
