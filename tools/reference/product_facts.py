# SPDX-License-Identifier: Apache-2.0
"""Runs reference_facts, which reports the defaults and tables that exist only in C++."""
import os
import subprocess
from pathlib import Path

from proto_schema import ROOT


def facts(command: str, stdin: bytes = b"") -> bytes:
    program = Path(os.environ.get("DROVER_BUILD_DIR", ROOT / "build/release")) / "tools/reference/reference_facts"
    return subprocess.run([program, command], input=stdin, stdout=subprocess.PIPE, check=True).stdout
