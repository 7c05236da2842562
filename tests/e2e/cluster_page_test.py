# SPDX-License-Identifier: Apache-2.0
"""Runs every command of docs/operating/local-cluster.md verbatim on the cluster from examples/cluster."""
import os
import re
import sys
import unittest

from checkout import SOURCE, Checkout

# Finds the task's shell. --oldest excludes its children, which have the same command line between fork and exec.
TASK = "pgrep --oldest -f 'hello [$]i'"


class ClusterPage(unittest.TestCase):
    def setUp(self) -> None:
        self.checkout = Checkout("examples/cluster", "examples/hello.nomad.hcl")
        self.addCleanup(self.checkout.remove)

    def test_each_command_works(self) -> None:
        with open(f"{SOURCE}/docs/operating/local-cluster.md", encoding="utf-8") as file:
            commands = "".join(re.findall(r"```sh\n(.*?)```", file.read(), re.DOTALL)).splitlines()
        first, *walk, last = commands
        self.assertEqual((first, last), ("examples/cluster", "examples/cluster down"))
        said = self.checkout.run("\n".join([
            f"PATH=$PWD/bin:$PATH {first}",
            f"{TASK} >before",
            *(f"cat <<'END'\n$ {command}\nEND\n{command}" for command in walk),
            f"{TASK} >after",
            "cmp before after",  # the task is still the same process
            last,
            "[ ! -e build/cluster ]",
            f"! pgrep -a drover && ! {TASK} && ! grep $PWD/build/cluster /proc/self/mounts",
            "! find /sys/fs/cgroup -path \"*/drover-cluster-$(echo $PWD | cksum | cut -d' ' -f1)*\" | grep ."]), 280)
        self.assertIn("A cluster is running.", said)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
