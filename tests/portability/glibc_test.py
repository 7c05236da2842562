# SPDX-License-Identifier: Apache-2.0
"""Tests the release's check for new glibc symbols, and the functions that replace such symbols."""
import subprocess
import tempfile
import unittest
from pathlib import Path

from require import BUILD, SOURCE
from runtime_probe import build_runtime_probe


class GlibcVersion(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def link_and_run(self, *options: str) -> None:
        subprocess.run([build_runtime_probe(self.dir, "-static-libgcc", "-static-libstdc++", *options)], check=True)

    def tool(self, action: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([Path(SOURCE, "tools/packaging/glibc_version.py"), action, self.dir], capture_output=True,
                              text=True, check=False)

    def test_a_newer_symbol_fails_the_check_and_is_named(self) -> None:
        self.link_and_run()
        done = self.tool("check")
        self.assertEqual(done.returncode, 1)
        self.assertIn("program needs GLIBC_2.35: _dl_find_object", done.stderr)
        self.assertIn("program needs GLIBC_2.36: arc4random", done.stderr)
        self.assertGreaterEqual(self.tool("print").stdout, "2.36")

    def test_the_fallback_supplies_unwinding_and_random_numbers(self) -> None:
        self.link_and_run("-Wl,--undefined=drover_glibc_compat", f"{BUILD}/libdrover_glibc_compat.a")
        self.assertNotRegex(self.tool("check").stderr, "_dl_find_object|arc4random")

    def test_a_tree_without_programs_fails_the_check(self) -> None:
        self.assertEqual(self.tool("check").returncode, 1)


if __name__ == "__main__":
    unittest.main()
