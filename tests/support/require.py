# SPDX-License-Identifier: Apache-2.0
"""Skips a test whose prerequisite is missing. The launcher reports each skip by name, and fails it in CI."""
import os
import shutil
import unittest

SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
INSTALLED_PROGRAMS = os.path.join(SOURCE, "build", "programs", "bin")  # filled by tools/setup


def require(condition: object, reason: str) -> None:
    """Skips the current test, class or module unless the condition holds."""
    if not condition:
        raise unittest.SkipTest(reason)


def require_program(name: str) -> str:
    """Returns the program's path, or skips."""
    path = shutil.which(name) or shutil.which(name, path=INSTALLED_PROGRAMS)
    require(path, f"{name} is not installed (run tools/setup tests)")
    return str(path)
