# SPDX-License-Identifier: Apache-2.0
"""Moving a file neither makes its lines new nor selects it as changed."""
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import changes
from require import require_program


def numbered(word: str, count: int) -> str:
    return "".join(f"int {word}_{number};\n" for number in range(count))


class Moves(unittest.TestCase):
    def setUp(self) -> None:
        require_program("git")
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.object(changes, "ROOT", str(self.root)))
        self.addCleanup(changes.at_current_paths.cache_clear)
        changes.git("init")
        (self.root / "old").mkdir()
        (self.root / "old/a.h").write_text(numbered("a", 10))
        (self.root / "user.cpp").write_text('#include "old/a.h"\n' + numbered("user", 3))
        self.base = self.commit()
        (self.root / "old").rename(self.root / "new")
        (self.root / "user.cpp").write_text('#include "new/a.h"\n' + numbered("user", 3))
        self.commit()

    def commit(self) -> str:
        changes.git("add", "--all")
        changes.git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message=change")
        return changes.git("rev-parse", "HEAD").strip()

    def test_a_move_changes_nothing(self) -> None:
        self.assertEqual(changes.changed_files(self.base), set())
        self.assertEqual(changes.added_files(self.base), set())
        self.assertEqual(changes.new_lines(self.base), {"user.cpp": {1}})

    def test_a_moved_and_rewritten_file_keeps_its_old_lines(self) -> None:
        (self.root / "new/a.h").write_text(numbered("a", 2) + numbered("other", 20))
        self.commit()
        (self.root / "untracked.cpp").write_text("int x;\n")
        self.assertEqual(changes.changed_files(self.base), {"new/a.h", "untracked.cpp"})
        self.assertEqual(changes.added_files(self.base), {"untracked.cpp"})
        self.assertEqual(changes.new_lines(self.base)["new/a.h"], set(range(3, 23)))


if __name__ == "__main__":
    unittest.main()
