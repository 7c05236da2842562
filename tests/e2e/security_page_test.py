# SPDX-License-Identifier: Apache-2.0
"""Runs every command of docs/operating/acls.md verbatim with the package's configuration."""
import os
import re
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from checkout import SOURCE, Checkout  # noqa: E402

# A fake systemctl that runs the command line of packaging/drover.service and waits for READY=1.
SYSTEMCTL = r"""#!/usr/bin/python3
import os, socket, subprocess, sys
assert sys.argv[1:] == ["restart", "drover"], sys.argv
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as ready:
    ready.bind("/tmp/notify")
    ready.settimeout(60)
    with open("/tmp/log", "w") as log:
        subprocess.Popen(["drover", "agent", "-config", "/etc/drover.d"], stdout=log, stderr=log,
                         env=dict(os.environ, NOTIFY_SOCKET="/tmp/notify"))
    while b"READY=1" not in ready.recv(4096):
        pass
"""


class SecurityPage(unittest.TestCase):
    def setUp(self) -> None:
        self.checkout = Checkout("packaging/agent.hcl")
        self.addCleanup(self.checkout.remove)

    def test_each_command_works(self) -> None:
        with open(f"{SOURCE}/docs/operating/acls.md", encoding="utf-8") as file:
            page = file.read()
        secure, people, *_ = re.findall(r"```hcl\n(.*?)```", page, re.DOTALL)
        *commands, stranger = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).splitlines()
        self.assertLessEqual(len(commands) + 1, 10)
        for name, text in (("secure.hcl", secure), ("people.policy", people),
                           # Disable the client, whose cgroups and plugins would outlive the test.
                           ("quiet.hcl", "client { enabled = false }\n")):
            self.checkout.write(name, text, 0o600)
        self.checkout.write("bin/systemctl", SYSTEMCTL, 0o755)
        said = self.checkout.run("\n".join([
            "export PATH=$PWD/bin:$PWD/build/release/bin:$PATH",
            "cp -a /etc etc",
            "mkdir -p etc/drover.d",
            "cp packaging/agent.hcl secure.hcl people.policy quiet.hcl etc/drover.d",
            "mount --bind etc /etc",
            "mount -t tmpfs tmpfs /var/lib",
            "cd /etc/drover.d",
            *commands,
            f"if {stranger}; then exit 1; fi",
            "drover job status",
            "drover server members"]), 120)
        self.assertRegex(said, r"Name += alice")
        self.assertEqual(said.count("403 (Permission denied)"), 1, said)
        self.assertIn("No running jobs", said)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
