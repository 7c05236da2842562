# SPDX-License-Identifier: Apache-2.0
"""The example gVisor driver, built from the installed SDK: `plugin check`, and a baseline task under an agent."""
import os
import re
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from drover import BUILD, DROVER, Agent, job, task, wait_for
from require import SOURCE, require, require_program

EXAMPLES = Path(SOURCE, "examples/plugins")
SCRIPT = """trap 'cat /local/setting' HUP; trap 'echo stopping; exit 0' TERM
echo "$VALUE" $(id -u); sleep 3600 & while :; do wait; done"""


class GvisorDriver(unittest.TestCase):
    driver, runtime, source = "gvisor", "runsc", EXAMPLES / "gvisor"
    dir: Path
    plugin: Path

    @classmethod
    def setUpClass(cls) -> None:
        require(os.geteuid() == 0, "needs root")
        require_program(cls.runtime)
        require_program("busybox")
        cls.dir = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for args in (["--install", BUILD, "--prefix", f"{cls.dir}/sdk", "--component", "plugin-sdk"],
                     ["-S", str(cls.source), "-B", f"{cls.dir}/out", f"-DCMAKE_PREFIX_PATH={cls.dir}/sdk",
                      f"-DCMAKE_RUNTIME_OUTPUT_DIRECTORY={cls.dir}/plugins", "-DCMAKE_CXX_FLAGS=-Wall -Wextra -Werror"],
                     ["--build", f"{cls.dir}/out"]):
            subprocess.run(["cmake", *args], check=True, stdout=subprocess.DEVNULL)
        cls.plugin = cls.dir / f"plugins/drover-driver-{cls.driver}"
        subprocess.run([EXAMPLES / "make-image", cls.dir / "images/busybox"], check=True)

    def test_is_short_and_passes_at_baseline(self) -> None:
        self.assertLessEqual(sum(file.read_text().count("\n") for file in self.source.glob("*.cpp")), 150)
        config = self.dir / "check.hcl"
        config.write_text((self.source / "check.hcl").read_text().replace("/srv/images", f"{self.dir}/images"))
        report = subprocess.run([DROVER, "plugin", "check", "-config", config, self.plugin], text=True,
                                stdout=subprocess.PIPE, check=False).stdout
        self.assertIn(" passed, 0 failed", report, report)
        self.assertRegex(report, re.compile("^pass +isolation/privileges", re.M))

    def test_a_baseline_task_survives_its_plugin_and_agent(self) -> None:
        agent = Agent(f"""plugin_dir = "{self.plugin.parent}"
            plugin "{self.driver}" {{\n config {{ image_dir = "{self.dir}/images" }}\n}}""")
        self.enterContext(agent)
        wait_for("the driver", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], self.driver))
        agent.cli("namespace", "apply", "-isolation", "baseline", "default")
        agent.run_job(job("j", [task(
            driver=self.driver, Config={"image": "busybox", "command": "sh", "args": ["-c", SCRIPT]},
            Env={"VALUE": "kept"}, KillSignal="SIGTERM",
            Templates=[{"DestPath": "local/setting", "EmbeddedTmpl": "old"}])]))
        alloc = agent.wait_running("j", 1)[0]["ID"]

        def shell(script: str) -> str:
            return str(agent.cli("alloc", "exec", "-i=false", "-t=false", alloc, "sh", "-c", script, ok=False).stdout)

        self.assertEqual(shell("cat /local/setting"), "old")
        for plugin in agent.wait_processes(f"^{self.plugin}", 1):
            os.kill(plugin, signal.SIGKILL)
        wait_for("exec by a new plugin", lambda: shell("echo $VALUE $(id -u)") == "kept 65534\n", every=0.5)
        agent.kill9()
        agent.start()
        wait_for("exec by a new agent", lambda: shell("echo $VALUE $(id -u)") == "kept 65534\n", every=0.5)

        Path(agent.alloc_dir(alloc), "t/local/setting").write_text("changed on the host\n")
        agent.cli("alloc", "signal", "-s", "SIGHUP", alloc)
        log = Path(agent.alloc_dir(alloc), "alloc/logs/t.stdout.0")
        wait_for("the reload", lambda: "changed" in log.read_text())
        agent.delete("/v1/job/j")
        self.assertEqual(agent.wait_status("j", "complete")[0]["TaskStates"]["t"]["Restarts"], 0)
        wait_for("the stop signal", lambda: log.read_text() == "kept 65534\nchanged on the host\nstopping\n")
        wait_for("the removal of the sandbox", lambda: not any(".sandboxes" in mount for mount in agent.mounts()))


if __name__ == "__main__":
    unittest.main(verbosity=2)
