#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The launcher isolates a test, detects each kind of leak, cleans up, and reports skips and failures."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import leaks
from results import Result

from require import require_isolation

HERE = Path(__file__).resolve().parent
CGROUP = "/sys/fs/cgroup/freezer" if os.path.isdir("/sys/fs/cgroup/freezer") else "/sys/fs/cgroup"


def python_test(body: str) -> str:
    return f"""python3 -c '
import unittest
from require import require
class Suite(unittest.TestCase):
    def test_case(self): {body}
unittest.main()'"""


class Launcher(unittest.TestCase):
    def setUp(self) -> None:
        require_isolation()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.results = self.directory / "ctest" / "release"
        self.results.mkdir(parents=True)
        self.before = leaks.inventory()

    def tearDown(self) -> None:
        self.assertEqual(leaks.inventory() - self.before, set())

    def start(self, script: str, *options: str, name: str = "sample", **env: str) -> "subprocess.Popen[str]":
        return subprocess.Popen([str(HERE / "launch.py"), *options, name, "--", "sh", "-ec", script],
                                env={**os.environ, "CI": "", "DROVER_TEST_RESULTS": str(self.results), **env},
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def launch(self, exit_code: int, script: str, *options: str, name: str = "sample", **env: str) -> str:
        process = self.start(script, *options, name=name, **env)
        output = process.communicate()[0]
        self.assertEqual(process.returncode, exit_code, output)
        return output

    def report(self, stages: str) -> str:
        (self.directory / "stages").write_text(stages)
        return subprocess.check_output([HERE / "report.py", self.directory], text=True)

    def test_namespaces_and_directories_are_private(self) -> None:
        paths = [f"/proc/self/ns/{kind}" for kind in ("net", "mnt", "pid", "cgroup")] + ["/run", "/tmp", CGROUP]
        inside = self.launch(0, f"stat -L -c %d:%i {' '.join(paths)}").split()
        for path, identity in zip(paths, inside, strict=True):
            self.assertNotEqual(identity, f"{os.stat(path).st_dev}:{os.stat(path).st_ino}", path)

    def test_a_build_in_tmp_stays_visible(self) -> None:
        self.launch(1, f"test -d {self.results}")
        self.launch(0, f"test -d {self.results}", DROVER_BUILD_DIR=str(self.directory))

    def test_leaks_fail_the_test(self) -> None:
        output = self.launch(1, f"mkdir /tmp/left {CGROUP}/left; mount -t tmpfs none /tmp/left; setsid -f sleep 3600")
        for leak in ("file /tmp/left", "mount /tmp/left", f"cgroup {CGROUP}/left", "'sleep 3600'"):
            self.assertIn(leak, output)

    def test_a_frozen_process_is_removed(self) -> None:
        self.launch(3, f"mkdir {CGROUP}/ice; cd {CGROUP}/ice; sleep 3600 & echo $! >cgroup.procs\n"
                       "echo FROZEN >freezer.state || echo 1 >cgroup.freeze; exit 3")

    def test_a_crash_names_the_signal(self) -> None:
        self.assertIn("killed by signal 9", self.launch(137, "kill -9 $$"))

    def test_a_timeout_lists_the_processes(self) -> None:
        self.assertRegex(self.launch(1, "sleep 3600", "--timeout=1"), r"timed out after 1 s.*\n.*sleep 3600")

    def test_an_interrupted_run_cleans_up(self) -> None:
        with self.start("echo started; sleep 3600") as process:
            assert process.stdout
            self.assertEqual(process.stdout.readline(), "started\n")
            process.terminate()
        self.assertNotEqual(process.returncode, 0)

    def test_skips_are_named_and_fail_in_ci(self) -> None:
        script_skip = "python3 -c 'import require; require.require(0, \"no Go\")'"
        for script, exit_code, name in (
                (python_test('require(False, "no Vault")'), 0, "Suite.test_case: no Vault"),
                (python_test('self.skipTest("no Vault")'), 0, "1 more, not through require()"),
                ("echo '[  SKIPPED ] All/Suite.Case/exec (0 ms)'", 0, "All/Suite.Case/exec"),
                (r"printf 'a.cpp:1: Skipped\nno etcd\n[  SKIPPED ] A.B (0 ms)\n[  SKIPPED ] A.B\n'", 0, "A.B: no etcd"),
                (script_skip, 77, "all: no Go"),
                ("exit 77", 77, "all cases")):
            with self.subTest(name):
                self.launch(exit_code, script)
                self.assertEqual(Result.load(self.results / "sample.json").skipped, [name])
                self.assertIn(f"Skipped (1)\n  sample: {name}\n", self.report("unit 1 0\n"))
                self.assertIn("CI does not accept", self.launch(1, script, CI="true"))

    def test_without_privileges_a_test_runs_unisolated(self) -> None:
        for restrict, reason in ((f"mount -o remount,bind,ro {CGROUP};", "cgroups are read-only"),
                                 ("setpriv --bounding-set -sys_admin",
                                  "the sandbox is not allowed (Operation not permitted"),
                                 ("setpriv --bounding-set -net_admin", "the sandbox is not allowed (Command")):
            def inner(arguments: str, exit_code: int, ci: str = "") -> str:
                done = subprocess.run(["unshare", "--mount", "sh", "-ec", f"{restrict} {HERE}/launch.py {arguments}"],
                                      env={**os.environ, "CI": ci}, capture_output=True, text=True, check=False)
                self.assertEqual(done.returncode, exit_code, done)
                return done.stdout

            with self.subTest(reason):
                self.assertIn(f"\n{reason}", inner("x -- printenv DROVER_TEST_UNISOLATED", 0))
                self.assertIn("timed out", inner("--timeout 1 x -- sh -c 'setsid -f sleep 3600; sleep 3600'", 137))
                inner("--needs-isolation x -- false", 77)
                self.assertIn("CI does not accept", inner("x -- true", 1, ci="true"))

    def test_ci_accepts_a_missing_gpu(self) -> None:
        self.launch(0, "echo '[  SKIPPED ] ThisMachine: needs an NVIDIA GPU'", name="gpus", CI="true")

    def test_the_report_says_how_to_repeat_a_failure(self) -> None:
        self.launch(0, "true", name="good")
        self.assertIn("./run-tests lint", self.report("lint 5 1\n"))
        self.launch(1, python_test("self.fail()"))
        report = self.report("build 61 0\nunit 5 8\n")
        self.assertRegex(report, r"1:01  build\n +0:05  unit  FAILED\n +1:06  total")
        self.assertRegex(report, r"(?s)First failure of sample\n  FAIL: test_case .*AssertionError")
        self.assertTrue(report.endswith("root)\n  ctest --preset release -R '^sample$'\n      # Suite.test_case\n"),
                        report)


if __name__ == "__main__":
    unittest.main(verbosity=2)
