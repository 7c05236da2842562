# SPDX-License-Identifier: Apache-2.0
"""Tests the scripts that drive the build and the test stages, with real CMake and Git on a one-file project."""
import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from require import SOURCE, require_isolation

PROJECT = """
cmake_minimum_required(VERSION 3.25)
project(sample LANGUAGES C)
add_executable(sample main.c)
target_precompile_headers(sample PRIVATE <sample.h>)
"""


class Project(unittest.TestCase):
    def setUp(self) -> None:
        require_isolation()
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "tools").mkdir()
        for name in ("run-tests", "tools/steps.sh", "tools/machine.sh", "tools/build_progress.py",
                     "tools/translation_units.py", "tools/dependencies.py"):
            shutil.copy(Path(SOURCE, name), self.root / name)
        with open(self.root / "tools/steps.sh", "a", encoding="utf-8") as steps:
            steps.write("require_disk_space() { :; }\n")

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def shell(self, script: str) -> str:
        return subprocess.check_output(["unshare", "--mount", "sh", "-ec", script], cwd=self.root, text=True)


class Rebuilds(Project):
    def build_after(self, change: str) -> str:
        self.shell(f"""mount --bind include /usr/local/include; mount --bind dpkg /var/lib/dpkg
                       {change}; . tools/steps.sh; build release""")
        return (self.root / "build/build-release.log").read_text()

    def test_a_package_causes_a_rebuild_only_if_it_replaces_a_header_in_use(self) -> None:
        self.write("CMakeLists.txt", PROJECT)
        self.write("CMakePresets.json", json.dumps({
            "version": 6,
            "configurePresets": [{"name": "release", "generator": "Ninja", "binaryDir": "build/release",
                                  "toolchainFile": f"{SOURCE}/cmake/clang.cmake"}],
            "buildPresets": [{"name": "release", "configurePreset": "release"}]}))
        self.write("main.c", "int main(void) { return VALUE; }\n")
        self.write("include/sample.h", "#define VALUE 1\n")
        self.write("dpkg/status", "")
        self.assertIn("Building", self.build_after("true"))
        self.assertNotIn("Building", self.build_after("touch dpkg/status include/other.h"))
        self.build_after("echo '#define VALUE 20' >include/sample.h; touch -d 2020-01-01 include/sample.h")
        self.assertEqual(subprocess.call(self.root / "build/release/sample"), 20)


class CheckedCommit(Project):
    def advances(self, command: str) -> bool:
        """Runs a command in a clean checkout whose stages succeed, except for the program that FAIL names."""
        for program in ("tools/setup", "tools/lint.py", "tools/select_sanitized.py", "tests/launcher/report.py",
                        "tools/build_progress.py", "bin/cmake", "bin/ctest"):
            self.write(program, '#!/bin/sh\n[ "${0##*/}" != "${FAIL:-}" ]\n')
        self.write("tools/checked-commit", "earlier\n")
        self.write(".gitignore", "build\n")
        head = self.shell("""git init -q; git add .; mkdir -p build/release build/asan build/asan-changed
            git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m test; git rev-parse HEAD""")
        self.shell(f"PATH=$PWD/bin:$PATH; {command}")
        recorded = (self.root / "tools/checked-commit").read_text()
        self.assertIn(recorded, ("earlier\n", head))
        return recorded == head

    def test_only_a_pass_of_both_checks_on_all_committed_code_advances_it(self) -> None:
        self.assertTrue(self.advances("./run-tests lint asan"))
        for command in ("./run-tests lint", "./run-tests lint asan-changed", "./run-tests lint-changed asan",
                        "./run-tests --changed lint asan",
                        "! FAIL=ctest ./run-tests lint asan", "! FAIL=lint.py ./run-tests asan lint",
                        "touch uncommitted.cpp; ./run-tests lint asan"):
            with self.subTest(command):
                self.assertFalse(self.advances(command))


if __name__ == "__main__":
    unittest.main()
