#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the summary that ends ./run-tests: stage times, slowest tests, skips, and how to repeat each failure.

    report.py DIRECTORY

DIRECTORY/stages has a line "NAME SECONDS EXIT_CODE" for each stage. The launcher's results are in ctest/PRESET/, or in
STAGE/ if that stage does not use ctest.
"""
import sys
from pathlib import Path

from results import Result

SLOWEST = 20


def clock(seconds: float) -> str:
    return "{:3}:{:02}".format(*divmod(round(seconds), 60))


def section(title: str, lines: list[str]) -> None:
    if lines:
        print(f"\n{title}", *lines, sep="\n  ")


def label(path: Path) -> str:
    return path.stem if path.parent.name == "release" else f"{path.stem} ({path.parent.name})"


def repeat_command(path: Path) -> str:
    if path.parent.parent.name == "ctest":
        return f"ctest --preset {path.parent.name} -R '^{path.stem}$'"
    return f"./run-tests {path.parent.name}"


def main(directory: Path) -> None:
    stages = [line.split() for line in (directory / "stages").read_text().splitlines()]
    tests = {path: Result.load(path) for path in sorted(directory.rglob("*.json"))}
    slowest = sorted(tests.items(), key=lambda item: -item[1].seconds)[:SLOWEST]
    section("Slowest tests (elapsed, CPU)",
            [f"{clock(test.seconds)} {clock(test.cpu_seconds)}  {label(path)}" for path, test in slowest])
    skips = [f"{label(path)}: {case}" for path, test in tests.items() for case in test.skipped]
    section(f"Skipped ({len(skips)})", skips)
    section("Stages", [f"{clock(int(seconds))}  {name}{'' if code == '0' else '  FAILED'}"
                       for name, seconds, code in stages]
            + [f"{clock(sum(int(seconds) for _, seconds, _ in stages))}  total"])
    for path, test in tests.items():
        if not test.ok:
            section(f"First failure of {label(path)}", test.excerpt)
    failures = [repeat_command(path) + "".join(f"\n      # {case}" for case in test.failed)
                for path, test in tests.items() if not test.ok]
    section("To repeat each failure (as root)",
            failures or [f"./run-tests {name}" for name, _, code in stages if code != "0"])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
