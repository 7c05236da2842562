# SPDX-License-Identifier: Apache-2.0
"""The example driver for isolated teams: built from the installed SDK, checked, installed, used and upgraded."""
import hashlib
import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, DROVER, task, wait_for
from require import require_program
from toolchain import compiler_options
from two_teams import SharedNode, Team, shared_node

EXAMPLE = Path(__file__).resolve().parents[3] / "examples/plugins/sandbox"
RUNTIME = """#!/bin/sh
if test -e /run/broken; then echo first line >&2; echo no licence for this host >&2; exit 1; fi
exec runc "$@"
"""


class SandboxDriver(unittest.TestCase):
    dir: Path
    plugin: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.dir = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.cmake("--install", BUILD, "--prefix", "prefix", "--component", "plugin-sdk")
        cls.cmake("-S", str(shutil.copytree(EXAMPLE, cls.dir / "source")), "-B", "out",
                  f"-DCMAKE_PREFIX_PATH={cls.dir}/prefix", *compiler_options())
        cls.cmake("--build", "out")
        cls.plugin = cls.dir / "out/drover-driver-sandbox"

    @classmethod
    def cmake(cls, *args: str) -> None:
        subprocess.run(["cmake", *args], cwd=cls.dir, check=True, stdout=subprocess.DEVNULL)

    def install(self, node: SharedNode, ok: bool = True) -> Any:
        checksum = hashlib.sha256(self.plugin.read_bytes()).hexdigest()
        return node.client.cli("plugin", "install", "-sha256", checksum, str(self.plugin), ok=ok)

    def check_interpreter(self, program: str, checks: str) -> str:
        config = self.dir / "interpreter.hcl"
        config.write_text(f'plugin {{ program = "{program}" }}\n' + (EXAMPLE / "check.hcl").read_text())
        plugin = self.dir / "out/drover-driver-interpreter"
        command = [DROVER, "plugin", "check", "-run", checks, "-config", str(config), str(plugin)]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout

    def test_a_driver_has_options_a_fingerprint_and_mounts(self) -> None:
        self.assertRegex(self.check_interpreter("/missing", "driver/fingerprint"), "undetected.*/missing is not")
        self.assertIn("1 passed, 0 failed", self.check_interpreter(require_program("busybox"), "driver/exit-code"))

    def test_serves_isolated_teams(self) -> None:
        report = subprocess.run([DROVER, "plugin", "check", "-json", "-run", "isolation/", "-config",
                                 f"{EXAMPLE}/check.hcl", str(self.plugin)], capture_output=True, check=False).stdout
        self.assertEqual({check["Result"] for check in json.loads(report)["Checks"]}, {"pass"}, report)

        node = self.enterContext(shared_node(["exec"]))
        runtime = self.dir / "runtime"
        runtime.write_text(RUNTIME)
        runtime.chmod(0o755)
        node.client.add_config('client { options = { "driver.allowlist" = "sandbox" } }\n'
                               'plugin "sandbox" {\n config { runtime = "%s" }\n}' % runtime)
        node.client.kill9()
        node.client.start()
        self.install(node)
        script = task(driver="sandbox", Config={"script": "id -u | tee /local/id; echo script finished; sleep 3600"})
        for level in ("baseline", "restricted"):
            team = Team(node.agent, level, "-isolation", level)
            self.assertEqual(team.wait_output(team.run("hello", script)), "65534\nscript finished\n")

        source = self.dir / "source/sandbox_driver.cpp"
        source.write_text(source.read_text().replace('"script"', '"renamed"'))
        self.cmake("--build", "out")
        self.assertRegex(self.install(node, ok=False).stderr, 'job "hello" in namespace "baseline", task "t": ')

        node.client.machine.ok("touch /run/broken")
        failed = team.run("failing", script)
        wait_for("the launcher's reason", lambda: "with code 1: no licence for this host" in team.events(failed))
        self.assertIn("first line", team.cli("alloc", "logs", "-stderr", failed).stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
