# SPDX-License-Identifier: Apache-2.0
"""Copies the tests and the build into a machine, to run existing test programs there."""
import os
import subprocess
import tempfile
from pathlib import Path

from guest import needed_libraries
from linkage import standard_path
from machine import Machine
from require import BUILD

# Paths in the machine.
CHECKOUT = "/opt/drover"
MACHINE_BUILD = f"{CHECKOUT}/build/release"


def copy_programs(machine: Machine, *names: str, target: str = MACHINE_BUILD) -> None:
    """Copies stripped programs from the build directory, and those of their libraries that Debian 13 may lack."""
    installed = machine.run("ldconfig --print-cache").split()
    with tempfile.TemporaryDirectory() as staging:
        files = {f".{target}/{name}": f"{BUILD}/{name}" for name in names}
        libraries = {Path(path) for program in files.values() for path in needed_libraries(program)}
        files |= {f"usr/lib/{path.name}": str(path) for path in libraries if path.name not in installed}
        # GCC's runtime is newer than the machine's, and must take precedence.
        files |= {f"usr/local/lib/{path.name}": str(path) for path in libraries
                  if standard_path(str(path)) != str(path)}
        for name, source in files.items():
            os.makedirs(Path(staging, name).parent, exist_ok=True)
            subprocess.run(["install", "--strip", source, f"{staging}/{name}"], check=True)
        machine.copy(staging, "/", *files)
    machine.run("ldconfig")


def run_test(machine: Machine, command: str) -> str:
    """Runs a test program that must pass. Prints its output as it arrives, for the launcher, and also returns it."""
    script = f"cd {CHECKOUT}; export DROVER_SOURCE_DIR=$PWD DROVER_BUILD_DIR={MACHINE_BUILD}; {command} 2>&1"
    output = ""
    with subprocess.Popen(machine.command(script), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          errors="replace") as test:
        assert test.stdout
        for line in test.stdout:
            print(line, end="", flush=True)
            output += line
    assert test.returncode == 0, f"exit code {test.returncode} from: {command}"
    return output
