#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Mutation testing for the Raft simulation: injects each bug of faults.txt into a copy of the core, and runs seeds
until one fails. After `cmake --build --preset release --target raft_sim_test`:

  tests/sim/raft/faults.py all          all faults (several minutes)
  tests/sim/raft/faults.py WORD...      the faults whose name contains one of the words

Prints the first failing seed for each fault, and exits with 1 if a fault survives. Without arguments, as in the test
suite, it only checks that every pattern still matches the source.
"""
import os
import re
import shutil
import subprocess
import sys
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(HERE)))
BUILD = os.environ.get("DROVER_BUILD_DIR") or os.path.join(ROOT, "build", "release")
FOLDER = os.path.join(BUILD, "tests", "sim", "raft", "faults")
CORE = os.path.join(ROOT, "server-lite", "log", "raft")
SEEDS = 50_000
# Limits on CPU time (seconds) and address space (bytes), because an injected fault may cause an endless loop.
LIMITS = ("--cpu=300:310", f"--as={1 << 30}")


class Fault(NamedTuple):
    name: str
    file: str
    old: str
    new: str

    def text(self) -> str:
        """Returns the source file with the fault injected."""
        with open(os.path.join(CORE, self.file), encoding="utf-8") as file:
            text = file.read()
        if text.count(self.old) != 1:
            sys.exit(f"faults.txt: '{self.name}': these lines must occur in {self.file} once, "
                     f"not {text.count(self.old)} times:\n{self.old}")
        return text.replace(self.old, self.new)


def read_faults() -> list[Fault]:
    with open(os.path.join(HERE, "faults.txt"), encoding="utf-8") as file:
        blocks = file.read().strip().split("\n\n")[1:]
    faults = []
    for block in blocks:
        name, source, *change = block.split("\n")
        old, new = ("".join(line[2:] + "\n" for line in change if line[0] == sign) for sign in "-+")
        faults.append(Fault(name[2:], source, old, new))
    return faults


class Builder:
    """Builds the simulation with a mutated core, using the normal build's commands and ccache."""

    def __init__(self) -> None:
        commands = subprocess.run(["ninja", "-t", "commands", "raft_sim_test"], cwd=BUILD, check=True,
                                  capture_output=True, text=True)
        lines = commands.stdout.splitlines()
        self.compiler = next(line for line in reversed(lines) if "drover_raft_sim.dir" in line and " -c " in line)
        self.linker = lines[-1]
        shutil.rmtree(FOLDER, ignore_errors=True)
        here = [os.path.join(HERE, f"{name}.cpp") for name in ("cluster", "rollbacks", "server", "simulation")]
        self.simulation = self.compile(os.path.join(FOLDER, "simulation"), here)

    def compile(self, folder: str, sources: list[str]) -> str:
        os.makedirs(folder, exist_ok=True)
        with open(f"{folder}/all.cpp", "w", encoding="utf-8") as file:
            file.writelines(f'#include "{source}"\n' for source in sources)
        command = re.sub(r" -MD .*", "", self.compiler)
        subprocess.run(f"{command} -w -o {folder}/all.o -c {folder}/all.cpp", cwd=BUILD, check=True, shell=True)
        return f"{folder}/all.o"

    def test(self, fault: Fault) -> str:
        """Builds a simulation with the fault, and returns its path."""
        folder = os.path.join(FOLDER, re.sub(r"\W+", "-", fault.name))
        os.makedirs(folder)
        with open(os.path.join(folder, fault.file), "w", encoding="utf-8") as file:
            file.write(fault.text())
        core = self.compile(folder, [os.path.join(folder if name == fault.file else CORE, name)
                                     for name in ("core.cpp", "follow.cpp", "lead.cpp", "log.cpp", "recover.cpp")])
        link = self.linker.replace("tests/sim/raft/libdrover_raft_sim.a", f"{self.simulation} {core}")
        subprocess.run(link.replace("-o tests/sim/raft/raft_sim_test", f"-o {folder}/test"), cwd=BUILD, check=True,
                       shell=True)
        return f"{folder}/test"


def first_failure(test: str) -> str:
    """Runs the simulation, and returns the first failing seed with its violation, or "" if all seeds pass."""
    done = subprocess.run(["prlimit", *LIMITS, test], capture_output=True, text=True, check=False,
                          env=dict(os.environ, RAFT_SEED="1", RAFT_SEEDS=str(SEEDS)))
    if done.returncode == 0:
        return ""
    text = done.stdout + done.stderr
    seed = re.search(r"^seed (\d+)(?:: (.*))?", text, re.M)
    crash = re.search("assertion failed: .*", text)
    what = seed and seed[2] or crash and crash[0] or f"exit code {done.returncode}"
    return f"seed {seed[1] if seed else '?'}: {what}"


def main() -> int:
    words = sys.argv[1:]
    faults = read_faults()
    for fault in faults:
        fault.text()
    if not words:
        print(f"{len(faults)} fault patterns match the source")
        return 0
    chosen = [fault for fault in faults if words == ["all"] or any(word in fault.name for word in words)]
    builder = Builder()
    missed = 0
    for fault in chosen:
        found = first_failure(builder.test(fault))
        missed += not found
        print(f"found   {fault.name}: {found}" if found else f"MISSED  {fault.name}", flush=True)
    print(f"{len(chosen) - missed} of {len(chosen)} faults found")
    return 1 if missed or not chosen else 0


if __name__ == "__main__":
    sys.exit(main())
