# SPDX-License-Identifier: Apache-2.0
"""An allocation's statistics include cgroup v2's pressure stall information."""
import re
import unittest

from host_cluster import Cluster, install, shell_job
from machine import Machine, wait


class Pressure(unittest.TestCase):
    def test_alloc_status_shows_memory_pressure(self) -> None:
        with Machine(qemu=True) as machine:
            install(machine)
            cluster = Cluster(machine)
            alloc = cluster.run_job(shell_job("idle", "sleep 3600"))
            wait("the table of pressures", lambda: re.search(r"(?m)^Pressure(.*\n){1,4}Memory .*%",
                                                             cluster.cli("alloc", "status", "-stats", alloc)))


if __name__ == "__main__":
    unittest.main(verbosity=2)
