# SPDX-License-Identifier: Apache-2.0
"""Skips a test whose prerequisite is missing. The launcher reports each skip by name, and fails it in CI."""
import inspect
import os
import shutil
import unittest

SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.path.abspath(os.environ.get("DROVER_BUILD_DIR") or os.path.join(SOURCE, "build", "release"))
INSTALLED_PROGRAMS = os.path.join(SOURCE, "build", "programs", "bin")  # filled by tools/setup
UNISOLATED = os.environ.get("DROVER_TEST_UNISOLATED", "")  # why the launcher has no sandbox


class Skip(unittest.SkipTest, SystemExit):
    """Skips a unittest case; outside of one, ends the script with the exit code that ctest counts as a skip."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.code = 77


def _current_case() -> str:
    for frame in inspect.stack(context=0):
        case, suite = map(frame.frame.f_locals.get, ("self", "cls"))
        if isinstance(case, unittest.TestCase):
            return case.id().removeprefix("__main__.")
        if isinstance(suite, type) and issubclass(suite, unittest.TestCase):
            return suite.__name__
    return "all"


def require(condition: object, reason: str) -> None:
    """Skips the current test, class or script unless the condition holds."""
    if not condition:
        print(f"\n[  SKIPPED ] {_current_case()}: {reason}", flush=True)
        raise Skip(reason)


def require_isolation() -> None:
    """Skips unless the test runs as root, and the launcher has not found that namespaces or cgroups are forbidden."""
    require(os.geteuid() == 0 and not UNISOLATED, UNISOLATED or "needs root")


def require_program(name: str) -> str:
    """Returns the program's path, or skips."""
    path = shutil.which(name) or shutil.which(name, path=f"/usr/sbin:{INSTALLED_PROGRAMS}")
    require(path, f"{name} is not installed (run tools/setup tests)")
    return str(path)


def require_prepared(name: str) -> str:
    """Returns the path of a file that tests/prepare.py puts into the build directory, or skips."""
    path = os.path.join(BUILD, name)
    require(os.path.exists(path), f"{name} is not built (run tests/prepare.py)")
    return path
