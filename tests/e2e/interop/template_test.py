#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares lib/template (template_probe) with Go's text/template (template/main.go) on seeded random templates."""
import os
import subprocess
import unittest

from require import BUILD, require_prepared

PROBE = os.path.join(BUILD, "tests", "interop", "template_probe")


class RandomTemplates(unittest.TestCase):
    def test_output_matches_go(self) -> None:
        maker = require_prepared("go/random-templates")
        for seed in ("1", "2"):
            cases = subprocess.run([maker, seed, "2000"], capture_output=True, check=True).stdout
            found = subprocess.run([PROBE], input=cases, capture_output=True)
            self.assertEqual(found.returncode, 0, found.stdout.decode(errors="replace")[-4000:])


if __name__ == "__main__":
    unittest.main()
