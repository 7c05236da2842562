#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Selects what the asan-changed preset compiles with sanitizers: the code that changed since tools/checked-commit.

Lists all other objects for cmake/reuse-launcher, which copies them from an up-to-date build/release. Exits with 77 if
no compiled code has changed.
"""
import sys
from pathlib import Path

from changes import ROOT, changed_files, checked_commit, git
from translation_units import affected, read_units

NOTHING_CHANGED = 77


def main() -> int:
    root = Path(ROOT)
    build, release = root / "build/asan-changed", root / "build/release"
    units = [unit for unit in read_units(root, build) if unit.output.endswith(".o")]
    selected = affected(root, units, changed_files(checked_commit()))
    print(f"    {len(selected)} of {len(units)} translation units changed since {checked_commit()[:8]}")
    if not selected:
        return NOTHING_CHANGED
    # These files adapt to the sanitizers' runtime, for example by not limiting the address space.
    adapting = git("grep", "--files-with-matches", "DROVER_SANITIZED", "--", "*.cpp", "*.h").splitlines()
    selected += affected(root, units, adapting)
    # A target can have other sources in the release build, as the web UI has.
    built = {(unit.output, frozenset(path.replace("build/release/", "build/asan-changed/") for path in unit.sources))
             for unit in read_units(root, release) if (release / unit.output).exists()}
    reused = "".join(f"{unit.output}\n" for unit in units
                     if unit not in selected and (unit.output, unit.sources) in built)
    listing = build / "reused-objects.txt"
    if not listing.exists() or listing.read_text() != reused:  # a newer list makes ninja copy all objects again
        listing.write_text(reused)
    return 0


if __name__ == "__main__":
    sys.exit(main())
