# SPDX-License-Identifier: Apache-2.0
"""Runs every command of docs/operating/acls.md verbatim with the package's configuration."""
import re
import unittest

from machines import MachinesTest
from require import SOURCE


class SecurityPage(MachinesTest):
    def test_each_command_works(self) -> None:
        with open(f"{SOURCE}/docs/operating/acls.md", encoding="utf-8") as file:
            page = file.read()
        people, *_ = re.findall(r"```hcl\n(.*?)```", page, re.DOTALL)
        *commands, stranger = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).splitlines()
        self.assertLessEqual(len(commands) + 1, 10)
        server, = self.machines("server")
        (server.root / "people.policy").write_text(people)
        self.assertRegex("".join(map(server.ok, commands)), r"Name += alice")
        self.assertIn("403 (Permission denied)", server.error(stranger))
        self.assertIn("No running jobs", server.ok("drover job status"))
        server.ok("drover server members")


if __name__ == "__main__":
    unittest.main(verbosity=2)
