# SPDX-License-Identifier: Apache-2.0
"""Helpers for the long-running tests: they run preparation commands on the host, and tests under the launcher."""
import shlex
import subprocess
import sys
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
TEST_TIMEOUT_SECONDS = 3600


def announce(step: str) -> None:
    print(f"== {step}", flush=True)


def run(*command: str | Path) -> None:
    """Runs a command, and ends the script if it fails."""
    if code := subprocess.call(command, stdin=subprocess.DEVNULL):
        sys.exit(f"exit code {code} from: {shlex.join(map(str, command))}")


def launch(name: str, *command: str | Path) -> int:
    """Runs a Python test under the launcher, and returns its exit code."""
    announce(name)
    return subprocess.call([SOURCE / "tests/launcher/launch.py", "--timeout", str(TEST_TIMEOUT_SECONDS), name, "--",
                            sys.executable, *command])
