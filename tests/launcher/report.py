#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the summary that ends ./run-tests: stage times, slowest tests, skips, and how to repeat each failure.

    report.py DIRECTORY

DIRECTORY/stages has a line "NAME SECONDS EXIT_CODE" for each stage. The launcher's results are in ctest/PRESET/, or in
STAGE/ if that stage does not use ctest.
"""
import sys
import textwrap
from collections import Counter
from pathlib import Path

from results import Result

SLOWEST = 10
SKIPS_BY_NAME = 10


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


def describe_skips(skips: list[tuple[str, str]], full_list: Path) -> list[str]:
    """Lists a few skipped cases by name, and many by their reason and test."""
    if len(skips) <= SKIPS_BY_NAME:
        return [f"{test}: {case}" for test, case in skips]
    by_reason: dict[str, Counter[str]] = {}
    for test, case in skips:
        by_reason.setdefault(case.partition(": ")[2] or "no reason given", Counter())[test] += 1
    return [*(textwrap.fill(f"{reason}: " + ", ".join(f"{test} ({count})" for test, count in tests.items()), 100,
                            subsequent_indent=" " * 6) for reason, tests in by_reason.items()),
            f"{full_list} names each case."]


def main(directory: Path) -> None:
    stages = [line.split() for line in (directory / "stages").read_text().splitlines()]
    tests = {path: Result.load(path) for path in sorted(directory.rglob("*.json"))}
    slowest = sorted(tests.items(), key=lambda item: -item[1].seconds)[:SLOWEST]
    section("Slowest tests (elapsed, CPU)",
            [f"{clock(test.seconds)} {clock(test.cpu_seconds)}  {label(path)}" for path, test in slowest])
    skips = [(label(path), case) for path, test in tests.items() for case in test.skipped]
    (directory / "skipped.txt").write_text("".join(f"{test}: {case}\n" for test, case in skips))
    section(f"Skipped ({len(skips)})", describe_skips(skips, directory / "skipped.txt"))
    section("Stages", [f"{clock(int(seconds))}  {name}{'' if code == '0' else '  FAILED'}"
                       for name, seconds, code in stages]
            + [f"{clock(sum(int(seconds) for _, seconds, _ in stages))}  total"])
    for path, test in tests.items():
        if not test.ok:
            section(f"First failure of {label(path)}", test.excerpt)
    failures = [repeat_command(path) + "".join(f"\n      # {case}" for case in test.failed)
                for path, test in tests.items() if not test.ok]
    section("To repeat each failure (if possible, as root)",
            failures or [f"./run-tests {name}" for name, _, code in stages if code != "0"])
    if tests and all(code == "0" for _, _, code in stages):
        passed = sum(test.exit_code == 0 for test in tests.values())
        print(f"\n{passed} test programs passed. Skipped cases: {len(skips)}.")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
