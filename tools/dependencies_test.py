#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plants violations in a copy of the tree, and checks that dependencies.py reports them."""
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import dependencies

ROOT = Path(__file__).resolve().parents[1]


class PlantedViolations(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in [dependencies.TABLE, *dependencies.sources(ROOT, dependencies.read_rows(ROOT))]:
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(ROOT / path, self.root / path)

    def findings(self) -> str:
        done = subprocess.run([ROOT / "tools/dependencies.py", self.root], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        return done.stdout

    def test_undeclared_includes(self) -> None:
        includes = {
            "agent/host": '"agent/agent.h"',
            "agent/logd": '"model/status.h"',
            "agent/store": '"../task/env.h"',
            "agent/task": "<agent/alloc/alloc_runner.h>",
            "app/daemon": '"cli/verbs.h"',
            "plugin-sdk/shim": '"drover/driver.h"',
            "server-lite": '"server-lite/testing/server_fixture.h"',
            "server-lite/state": '"server-lite/fsm/fsm.h"',
        }
        for module, header in includes.items():
            (self.root / module / "planted.h").write_text(f"#pragma once\n#include {header}\n")
        self.assertCountEqual([line.split(" may not include")[0] for line in self.findings().splitlines()],
                              [f"{module}/planted.h:2: {module.removeprefix('app/')}" for module in includes])

    def test_declared_cycles(self) -> None:
        table = self.root / dependencies.TABLE
        original = table.read_text()
        for lower, upper in (("server-lite/state", "server-lite/fsm"), ("agent/task", "agent/alloc")):
            with self.subTest(lower):
                table.write_text(original.replace(f"\n{lower}:", f"\n{lower}: {upper}"))
                self.assertRegex(self.findings(), f"dependency cycle: .*{lower} -> {upper}")

    def test_a_cycle_between_top_level_folders(self) -> None:
        table = self.root / dependencies.TABLE
        table.write_text(table.read_text().replace("\ndaemon:", "\ndaemon: cli/output"))
        self.assertRegex(self.findings(), "dependency cycle: .*daemon -> cli")

    def test_a_renamed_module(self) -> None:
        (self.root / "lib/oneshot").rename(self.root / "lib/other")
        findings = self.findings()
        self.assertIn("the module oneshot has no files", findings)
        self.assertIn("lib/other/plugins.h:1: belongs to no module", findings)


if __name__ == "__main__":
    unittest.main()
