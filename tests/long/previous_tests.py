#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the previous release's end-to-end tests, unmodified, on the current build.

They come from Git history with their helpers, launcher, examples and manual. previous_exclusions.py lists what is left
out, and why.
"""
import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from previous_exclusions import EXCLUDED_CASES, EXCLUDED_TESTS, PREVIOUS
from releases import configure
from steps import SOURCE, announce

BUILD = Path(os.environ.get("DROVER_BUILD_DIR") or SOURCE / "build/release").resolve()
WITHOUT_CASES = str(Path(__file__).resolve().with_name("without_cases.py"))
CTEST_SLOTS = 4  # as in CMakePresets.json


def python_tests(tree: Path) -> dict[str, Any]:
    """Returns ctest's description of each Python test in the release's `e2e` stage, by name."""
    listed = subprocess.check_output(["ctest", "--test-dir", tree / "build/dev", "--show-only=json-v1",
                                      "-L", "^(e2e|restart)$"])
    return {test["name"]: test for test in json.loads(listed)["tests"] if Path(program(test)[0]).name == "python3"}


def program(test: Any) -> list[str]:
    """Returns the command that the launcher runs."""
    return list(test["command"][test["command"].index("--") + 1:])


def cmake_call(name: str, *arguments: object) -> str:
    texts = (";".join(one) if isinstance(one, list) else one for one in arguments)
    return f"{name}({' '.join(f'[==[{text}]==]' for text in texts)})\n"


def ctest_entry(test: Any) -> str:
    """Returns the test's lines for CTestTestfile.cmake, with the current build and without the excluded cases."""
    name, (python, *script) = test["name"], program(test)
    launcher = test["command"][:-len(program(test))]
    wrapper = [WITHOUT_CASES, ",".join(EXCLUDED_CASES[name])] if name in EXCLUDED_CASES else []
    properties = {one["name"]: one["value"] for one in test["properties"]}
    properties["ENVIRONMENT"].append(f"DROVER_BUILD_DIR={BUILD}")  # the last value wins
    return cmake_call("add_test", name, *launcher, python, *wrapper, *script) + "".join(
        cmake_call("set_tests_properties", name, "PROPERTIES", *setting) for setting in properties.items())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--list", action="store_true", help="print the tests' names, and run nothing")
    parser.add_argument("names", nargs="*", metavar="NAME", help="default: all that are not excluded")
    args = parser.parse_args()
    tree = configure(PREVIOUS)
    tests = python_tests(tree)
    if stale := sorted({*EXCLUDED_TESTS, *EXCLUDED_CASES} - set(tests)):
        sys.exit(f"previous_exclusions.py names {', '.join(stale)}, which {PREVIOUS} does not have: correct the list")
    for name in args.names:
        if name not in tests:
            parser.error(f"{PREVIOUS} has no end-to-end test {name!r}: see --list")
    names = sorted(set(args.names) or set(tests) - set(EXCLUDED_TESTS))
    if args.list:
        print(*names, sep="\n")
        return 0
    announce(f"running {len(names)} of the {len(tests)} end-to-end tests of {PREVIOUS}")
    # The tests look for the programs of tools/setup in their own checkout.
    if not (installed := tree / "build/programs").is_symlink():
        installed.symlink_to(os.path.relpath(SOURCE / "build/programs", installed.parent))
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "CTestTestfile.cmake").write_text("".join(ctest_entry(tests[name]) for name in names))
        return subprocess.call(["ctest", "--test-dir", directory, "--output-on-failure", f"-j{CTEST_SLOTS}"])


if __name__ == "__main__":
    sys.exit(main())
