# SPDX-License-Identifier: Apache-2.0
"""Selects the linter versions that tools/packaging/linters.txt pins."""
import os
import shutil
import sys
from pathlib import Path

from changes import ROOT, run


def require_linters(*programs: str) -> None:
    """Puts the linters that tools/setup installed on PATH. Exits unless each of `programs` has its pinned version."""
    os.environ["PATH"] = f"{ROOT}/build/linters/bin:{os.environ['PATH']}"
    lines = Path(ROOT, "tools/packaging/linters.txt").read_text().splitlines()
    pinned = {row[0]: row[1] for row in map(str.split, lines) if row and row[0] in programs}
    for program in programs:
        if not shutil.which(program) or pinned[program] not in run(program, "--version").stdout:
            sys.exit(f"lint: {program} {pinned[program]} is not installed (run tools/setup tests)")
