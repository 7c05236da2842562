#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the scenarios of every *_scenarios.py in this directory. Takes unittest's options, such as -k PATTERN."""
import sys
import unittest
from pathlib import Path

if __name__ == "__main__":
    here = Path(__file__).resolve().parent
    sys.path.insert(0, str(here.parents[1] / "support"))
    arguments = [sys.argv[0], "discover", "-v", "-s", str(here), "-p", "*_scenarios.py", *sys.argv[1:]]
    result = unittest.main(module=None, argv=arguments, exit=False).result
    sys.exit(0 if result.testsRun and result.wasSuccessful() else 1)
