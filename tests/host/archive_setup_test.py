# SPDX-License-Identifier: Apache-2.0
"""`drover cluster init` sets up the user and the systemd unit itself when it runs from an unpacked archive."""
import unittest

from host_checkout import copy_programs
from machine import Machine
from require import SOURCE

PREFIX = "/opt/my drover"
DROVER = f"'{PREFIX}/bin/drover'"
MAIN_PID = "systemctl show -p MainPID --value drover"


class ArchiveSetup(unittest.TestCase):
    def test_init_starts_an_unprivileged_server_and_can_be_repeated(self) -> None:
        with Machine() as machine:
            copy_programs(machine, "bin/drover", target=PREFIX)
            machine.copy(f"{SOURCE}/tools/packaging", f"{PREFIX}/share/drover", "drover.service",
                         "drover-tasks.service")
            machine.run(f"{DROVER} cluster init; systemctl is-enabled drover")
            agent = machine.run(MAIN_PID)
            self.assertEqual(machine.run(f"ps -o ruser= {agent}"), "drover")
            machine.run(f"{DROVER} server members; {DROVER} cluster init")
            self.assertEqual(machine.run(MAIN_PID), agent)
            machine.run(f"systemctl stop drover; {DROVER} cluster init; systemctl is-active drover")


if __name__ == "__main__":
    unittest.main(verbosity=2)
