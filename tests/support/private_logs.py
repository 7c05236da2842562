# SPDX-License-Identifier: Apache-2.0
"""A syslog socket and a journal for an agent, in a mount namespace that hides the host's."""
import contextlib
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from drover import wait_for
from require import require

JOURNALD = "/lib/systemd/systemd-journald"
MACHINE_ID = "d" * 32
MOUNTS = """
for device in null urandom; do : >>"$0/dev/$device"; mount --bind "/dev/$device" "$0/dev/$device"; done
mount --bind "$0/machine-id" /etc/machine-id
for folder in var/log run dev; do mount --no-mtab --rbind "$0/$folder" "/$folder"; done
exec "$@"
"""


class PrivateLogs:
    """Pass it as the `host` of an Agent without a client."""
    address = "127.0.0.1"

    def __init__(self, test: unittest.TestCase) -> None:
        self._test = test
        self._root = Path(test.enterContext(tempfile.TemporaryDirectory()))
        for folder in "dev", "run", "var/log/journal":
            (self._root / folder).mkdir(parents=True)
        (self._root / "machine-id").write_text(MACHINE_ID + "\n")
        self.enter = ["unshare", "--mount", "--propagation=private", "sh", "-ec", MOUNTS, str(self._root)]
        self._syslog = test.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self._syslog.bind(str(self._root / "dev/log"))
        self._messages: list[str] = []

    def syslog(self) -> list[str]:
        """Returns all messages so far. Between calls, the socket behaves like a stalled daemon."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self._messages.append(self._syslog.recv(65536, socket.MSG_DONTWAIT).decode().strip())
        return self._messages

    def start_journal(self) -> None:
        """Runs journald as a named instance, which leaves the kernel's log and audit settings alone."""
        require(Path(JOURNALD).exists(), "needs systemd-journald")
        (self._root / "var/log/journal" / MACHINE_ID).symlink_to(f"{MACHINE_ID}.test")
        journald = self._test.enterContext(subprocess.Popen([*self.enter, JOURNALD, "test"]))
        self._test.addCleanup(journald.kill)

    def write_journal(self, unit: str, message: str) -> None:
        entry = f"MESSAGE={message}\nOBJECT_SYSTEMD_UNIT={unit}.service\n".encode()
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            wait_for("journald", lambda: sender.sendto(entry, str(self._root / "run/systemd/journal.test/socket")))
