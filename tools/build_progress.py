#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs ninja, shows the time that remains, and writes ninja's output to a log.

Steps take between milliseconds and minutes, so each is weighted by the size of its sources.
"""
import argparse
import math
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from translation_units import Unit, read_units

ROOT = Path(__file__).resolve().parents[1]
STEP = re.compile(r"^\[step\] .*?(\S+)\n", re.M)  # a step's description ends with its output
ENVIRONMENT = {**os.environ, "NINJA_STATUS": "[step] "}
# Costs in seconds of one core. Only their ratios matter once the first steps have shown the machine's speed.
PER_KB = {"-O0": 0.2, "-O2": 0.45, "-Oz": 0.3}
PER_UNIT, PRECOMPILED_HEADER, OTHER_STEP, CALIBRATION = 2, 15, 0.3, 200
QUIET_SECONDS = 30  # without a terminal, the time before the first line
ERROR_LINES = 20


def source_bytes(source: str) -> int:
    if proto := re.search(r"/gen/(.*?)(\.grpc)?\.pb\.cc$", source):
        return 2 * source_bytes(f"{proto[1]}.proto")
    return (ROOT / source).stat().st_size if (ROOT / source).exists() and not source.startswith("build/") else 0


def cost(unit: Unit) -> float:
    if unit.output.endswith(".pch"):
        return PRECOMPILED_HEADER
    level = ["-O0", *(word for word in unit.command.split() if word in PER_KB)][-1]
    return PER_UNIT + PER_KB[level] * sum(map(source_bytes, unit.sources)) / 1000


def pending_steps(build: Path, target: str) -> dict[str, float]:
    """Returns the cost of each step that ninja will run."""
    units = read_units(ROOT, build) if (build / "compile_commands.json").exists() else []
    costs = {unit.output: cost(unit) for unit in units}
    # Under its usual name, the manifest is itself a target, at which a dry run would stop.
    plan = subprocess.run(["ninja", "-C", build, "-f", build.resolve() / "build.ninja", "-n", target], env=ENVIRONMENT,
                          capture_output=True, text=True, check=False).stdout
    return {output: costs.get(output, OTHER_STEP) for output in STEP.findall(plan)}


def describe(done: float, total: float, elapsed: float, jobs: int) -> str:
    seconds = (total - done) * (elapsed + CALIBRATION / jobs) / (done + CALIBRATION)
    left = f"about {math.ceil(seconds / 60)} minutes" if seconds > 60 else "less than a minute"
    return f"    {int(100 * done / total)}% after {clock(elapsed)}, {left} left"


def clock(seconds: float) -> str:
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def build_with_progress(build: Path, target: str, jobs: int, log: Path) -> int:
    steps = pending_steps(build, target)
    total, start, terminal, printed = sum(steps.values()) or 1, time.monotonic(), sys.stdout.isatty(), -1
    with log.open("w") as output, subprocess.Popen(["ninja", "-C", build, f"-j{jobs}", target], env=ENVIRONMENT,
                                                   stdout=output, stderr=subprocess.STDOUT) as ninja:
        while True:
            try:
                code = ninja.wait(1)
                break
            except subprocess.TimeoutExpired:
                done = sum(steps.get(step, 0) for step in set(STEP.findall(log.read_text(errors="replace"))))
            elapsed, fifth = time.monotonic() - start, int(5 * done / total)
            if terminal:
                print(describe(done, total, elapsed, jobs), end="\033[K\r", flush=True)
            elif elapsed > QUIET_SECONDS and printed < fifth < 5:
                print(describe(done, total, elapsed, jobs), flush=True)
                printed = fifth
    if terminal:
        print(end="\033[K")
    return code


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("target")
    parser.add_argument("--jobs", type=int, required=True)
    parser.add_argument("--log", type=Path, required=True)
    args = parser.parse_args()
    try:
        if build_with_progress(args.build, args.target, args.jobs, args.log) == 0:
            return 0
    except KeyboardInterrupt:
        print("\nInterrupted. The next run continues the build.", file=sys.stderr)
        return 130
    text = args.log.read_text(errors="replace")
    lines = [line[:200] for line in text[max(text.find("FAILED: "), 0):].splitlines() if not line.startswith("[step]")]
    print(*lines[:ERROR_LINES], f"The build failed; {args.log} has all its output.", sep="\n", file=sys.stderr)
    if "Killed" in text:
        print("A compiler may have run out of memory: try CMAKE_BUILD_PARALLEL_LEVEL=1.", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
