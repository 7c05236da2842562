# SPDX-License-Identifier: Apache-2.0
"""Runs the GoogleTest cases that depend on cgroups on a machine with only cgroup v2. None may be skipped there."""
import fnmatch
import re
import unittest

from host_checkout import MACHINE_BUILD, copy_programs, run_test
from machine import Machine

CONFORMANCE = "tests/conformance/driver_conformance_test"
DRIVERS = ("lib/drover/plugins/drover-driver-raw_exec", "lib/drover/plugins/drover-driver-exec")
# Slow on an emulated CPU, and independent of cgroups.
UNRELATED = ("*OneLongLine*:*MovesMuch*:*ProtocolTest*:*HasATerminal*:*OneShotTells*:*WhileItTellsTheEnd*:"
             "*BeforeItToldOfItsStart*")
# Parts of the names of the conformance cases that read or write a cgroup's files.
LIMITS = ("AForkBomb", "CoresTest", "JoinsTheJobsCgroup", "LimitsCpu", "Memory", "Samples", "SetsTheIoWeight")
LEFTOVERS = "find /tmp /sys/fs/cgroup -maxdepth 1 -path '/tmp/*' ! -name 'systemd-private-*' -o -name 'drover-test-*'"


class UnifiedCgroup(unittest.TestCase):
    def check(self, machine: Machine, program: str, *patterns: str, without: str = "") -> str:
        """Runs the cases that match the patterns, each of which must match one, and returns the output."""
        copy_programs(machine, program)
        before = machine.run(LEFTOVERS)
        output = run_test(machine, f"{MACHINE_BUILD}/{program} --gtest_filter='{':'.join(patterns)}-{without}'")
        self.assertNotIn("[  SKIPPED ]", output)
        passed = re.findall(r"\[ +OK \] (\S+)", output)
        for pattern in patterns:
            self.assertTrue(fnmatch.filter(passed, pattern), f"no case matches {pattern}")
        self.assertEqual(machine.run(LEFTOVERS), before)
        return output

    def test_limits(self) -> None:
        with Machine(qemu=True) as machine:
            # EXPECTED_SKIPS in tests/launcher/results.py relies on the two cases that are named in full.
            self.check(machine, "lib/cgroup/cgroup_test", "*", "UnifiedCgroup.GroupsBelowProcessesAreRefused")
            self.check(machine, "lib/cgroup/cgroup_services_test", "*")
            self.check(machine, "agent/task/agent_env_test", "TaskScope.*")
            copy_programs(machine, *DRIVERS)
            output = self.check(machine, CONFORMANCE, "Drivers/LimitsTest.TasksAreNotProtectedAsTheAgentIs/*",
                                *(f"*{part}*exec" for part in LIMITS))
            self.assertEqual(output.count("memory of node 1 of 0-1"), 2, "both drivers must see two NUMA nodes")

    def test_conformance(self) -> None:
        with Machine(qemu=True) as machine:
            copy_programs(machine, *DRIVERS)
            output = self.check(machine, CONFORMANCE, "*/raw_exec", "*/exec", without=UNRELATED)
            self.assertGreaterEqual(output.count(" OK ] "), 40)

    def test_plugin_check(self) -> None:
        with Machine(qemu=True) as machine:
            copy_programs(machine, *DRIVERS, "lib/drover/test-plugins/drover-driver-faulty")
            self.check(machine, "tests/conformance/plugin_suite_test", "Cgroups/*")


if __name__ == "__main__":
    unittest.main(verbosity=2)
