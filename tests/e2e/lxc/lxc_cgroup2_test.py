# SPDX-License-Identifier: Apache-2.0
"""Runs `plugin check` on the example LXC driver in a machine that has only cgroup v2."""
import tempfile
import unittest
from pathlib import Path

from host_cluster import install
from host_image import FULL
from lxc_example import EXAMPLE, PLUGIN, assert_conforms, build_example
from machine import Machine

# The cgroups of systemd's units come and go.
CGROUPS = "find /sys/fs/cgroup -type d ! -name '*.service' ! -name '*.mount' ! -name '*.socket' | sort"


class CgroupV2(unittest.TestCase):
    def test_passes_every_check(self) -> None:
        work = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="drover-lxc-")))
        build_example(work)
        with Machine(FULL, qemu=True) as machine:
            install(machine)
            machine.copy(work, "/root", PLUGIN)
            machine.copy(work / "images", "/srv/images", ".")
            machine.copy(EXAMPLE, "/root", "check.hcl")
            before = machine.run(CGROUPS)
            check = machine.attempt(f"drover plugin check -config check.hcl {PLUGIN} 2>&1", seconds=1500)
            assert_conforms(check.stdout)
            self.assertEqual(machine.run(CGROUPS), before)


if __name__ == "__main__":
    unittest.main()
