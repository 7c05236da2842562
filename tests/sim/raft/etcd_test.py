#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that etcd's Raft gives the same results as ours in the shared scenarios (etcd/main.go)."""
import glob
import os
import subprocess
import sys

from require import require_prepared

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(HERE)))


def main() -> int:
    runner = require_prepared("go/etcd-raft")
    scenarios = sorted(glob.glob(os.path.join(ROOT, "tests", "golden", "raft", "*.txt")))
    return subprocess.run([runner, *scenarios]).returncode


if __name__ == "__main__":
    sys.exit(main())
