#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The history checker (history/main.go) accepts linearizable histories, and rejects lost or invented writes."""
import json
import subprocess
import tempfile
import unittest
from typing import Any

from require import require_prepared


def put(value: str, begin: int, end: int = 0) -> dict[str, Any]:
    return dict(Kind="put", Value=value, Begin=begin, End=end, Index=int(value) if end else 0)


def cas(expect: str, value: str, begin: int, end: int = 0, seen: str = "") -> dict[str, Any]:
    """Builds a check-and-set operation. A non-empty `seen` means that it failed and returned that value."""
    return dict(Kind="cas", Expect=expect, Value=value, Begin=begin, End=end, Done=end > 0 and not seen, Seen=seen,
                Index=int(seen or value) if end else 0)


def read(seen: str, begin: int, end: int, kind: str = "get") -> dict[str, Any]:
    return dict(Kind=kind, Seen=seen, Begin=begin, End=end, Index=int(seen or 0))


VALID = {
    "one after the other": [read("", 1, 2), put("1", 3, 4), read("1", 5, 6), cas("1", "2", 7, 8), read("2", 9, 10)],
    "a read beside a write": [put("1", 1, 2), put("2", 3, 9), read("2", 4, 5), read("2", 6, 7)],
    "an old answer to who may get one": [put("1", 1, 2), put("2", 3, 4), read("1", 5, 6, "old"), read("", 7, 8, "old")],
    "a write without an answer was done": [put("1", 1, 2), put("2", 3), read("1", 4, 5), read("2", 6, 7)],
    "a write without an answer was not done": [put("1", 1, 2), cas("1", "2", 3), read("1", 4, 5), put("3", 6, 7)],
    "a comparison that failed": [put("1", 1, 2), put("2", 3, 4), cas("1", "3", 5, 6, seen="2"), read("2", 7, 8)],
}
INVALID = {
    "a stale read": [put("1", 1, 2), put("2", 3, 4), read("1", 5, 6)],
    "a lost write": [put("1", 1, 2), cas("1", "2", 3, 4), cas("1", "3", 5, 6)],
    "a lost first write": [put("1", 1, 2), read("", 3, 4)],
    "a write that comes back": [put("1", 1, 2), put("2", 3), read("2", 4, 5), read("1", 6, 7)],
    "two that won": [put("1", 1, 2), cas("1", "2", 3, 6), cas("1", "3", 4, 5)],
    "a value from the future": [put("1", 1, 2), read("2", 3, 4, "old"), put("2", 5, 6)],
    "a value that was refused": [put("1", 1, 2), cas("", "2", 3, 4, seen="1"), read("2", 5, 6, "old")],
    "one value with two indexes": [put("1", 1, 2), dict(read("1", 3, 4, "old"), Index=7)],
}


class Histories(unittest.TestCase):
    def test_accepts_valid_and_rejects_invalid_histories(self) -> None:
        with tempfile.TemporaryDirectory(prefix="drover-history-") as folder:
            checker = require_prepared("go/check-history")
            for histories, code in ((VALID, 0), (INVALID, 1)):
                for name, history in histories.items():
                    with self.subTest(name), open(f"{folder}/history", "w", encoding="utf-8") as file:
                        file.writelines(json.dumps(dict(operation, Key=name)) + "\n" for operation in history)
                        file.flush()
                        done = subprocess.run([checker, file.name], capture_output=True, text=True, check=False)
                        self.assertEqual(done.returncode, code, done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
