# SPDX-License-Identifier: Apache-2.0
"""without_cases.py CLASS.CASE[,...] SCRIPT [ARGUMENT...]: runs a unittest script without these cases. Fails if the
script does not load one of them."""
import runpy
import sys
import unittest
from pathlib import Path
from typing import Any
from unittest import mock


def main() -> None:
    excluded = set(sys.argv[1].split(","))
    unseen = set(excluded)
    all_cases = unittest.TestLoader.getTestCaseNames

    def remaining_cases(loader: unittest.TestLoader, suite: Any) -> list[str]:
        cases = {f"{suite.__name__}.{name}": name for name in all_cases(loader, suite)}
        unseen.difference_update(cases)
        return [name for case, name in cases.items() if case not in excluded]

    del sys.argv[:2]
    sys.path[0] = str(Path(sys.argv[0]).parent)
    try:
        with mock.patch.object(unittest.TestLoader, "getTestCaseNames", remaining_cases):
            runpy.run_path(sys.argv[0], run_name="__main__")
    except SystemExit as end:
        if end.code:
            raise
    if unseen:
        sys.exit(f"{sys.argv[0]} did not load {', '.join(sorted(unseen))}: correct previous_exclusions.py")


if __name__ == "__main__":
    main()
