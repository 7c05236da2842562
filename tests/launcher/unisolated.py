# SPDX-License-Identifier: Apache-2.0
"""Runs a test where no sandbox is possible. It still has a timeout, and none of its processes outlives it."""
import contextlib
import os
import signal
import subprocess
import threading
from pathlib import Path
from typing import IO, Callable

import linux


def _kill_descendants() -> None:
    """Kills this process's children, then those that it adopts from them."""
    with contextlib.suppress(ChildProcessError):
        while True:
            for stat in Path("/proc").glob("[0-9]*/stat"):
                with contextlib.suppress(OSError):  # the process may have exited since the listing
                    if int(stat.read_bytes().rsplit(b")", 1)[1].split()[1]) == os.getpid():
                        os.kill(int(stat.parent.name), signal.SIGKILL)
            os.wait()


def run(command: list[str], timeout: int, reason: str, relay: Callable[[IO[bytes]], None]) -> int:
    """Returns the test's exit code. Cases that need isolation skip with `reason`."""
    def stop(number: int, _: object) -> None:
        if number == signal.SIGALRM:
            os.write(1, f"launcher: timed out after {timeout} s\n".encode())
        with contextlib.suppress(ProcessLookupError):
            os.kill(test.pid, signal.SIGKILL)

    linux.adopt_orphans()
    test = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            env={**os.environ, "DROVER_TEST_UNISOLATED": reason})
    reader = threading.Thread(target=relay, args=(test.stdout,))
    reader.start()
    for number in (signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop)
    signal.alarm(timeout)
    while (child := os.wait())[0] != test.pid:
        pass  # reaped an orphan
    signal.alarm(0)
    _kill_descendants()
    reader.join()
    code = os.waitstatus_to_exitcode(child[1])
    return code if code >= 0 else 128 - code
