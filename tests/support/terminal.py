# SPDX-License-Identifier: Apache-2.0
"""Runs a program on a pseudo-terminal."""
import fcntl
import os
import pty
import re
import select
import struct
import subprocess
import termios
import unittest
from pathlib import Path

from drover import wait_for


class Terminal:
    """A program on a terminal of 12 rows."""

    def __init__(self, test: unittest.TestCase, argv: "list[str]", env: "dict[str, str]", folder: Path,
                 columns: int = 200) -> None:
        self.fd, inside = pty.openpty()
        fcntl.ioctl(inside, termios.TIOCSWINSZ, struct.pack("HHHH", 12, columns, 0, 0))
        process = subprocess.Popen(["setsid", "--ctty", *argv], stdin=inside, stdout=inside, stderr=inside, cwd=folder,
                                   env=dict(env, TERM="xterm", HOME=str(folder)))
        self.process = process
        os.close(inside)
        test.addCleanup(os.close, self.fd)
        test.addCleanup(process.wait)
        test.addCleanup(process.kill)
        self.seen = ""

    def until(self, pattern: str) -> "re.Match[str]":
        def look() -> "re.Match[str] | None":
            while not (found := re.search(pattern, self.seen)) and select.select([self.fd], [], [], 0)[0]:
                self.seen += os.read(self.fd, 65536).decode(errors="replace")
            return found
        try:
            match: "re.Match[str]" = wait_for(pattern, look)
        except AssertionError as failure:
            raise AssertionError(f"{failure}; on the terminal: {self.seen[-2000:]!r}") from None
        self.seen = self.seen[match.end():]
        return match
