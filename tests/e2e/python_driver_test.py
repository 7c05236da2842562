# SPDX-License-Identifier: Apache-2.0
"""The Python driver of `drover plugin new`, built from the protocol files of an installation that has no SDK."""
import hashlib
import os
import signal
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, job, process_start, task, wait_for
from require import BUILD, require

PLUGIN = "drover-driver-snake"


class PythonDriver(unittest.TestCase):
    project: Path
    drover: Path

    @classmethod
    def setUpClass(cls) -> None:
        require(os.geteuid() == 0, "needs root")
        require(subprocess.run(["/usr/bin/python3", "-c", "import grpc, msgpack"]).returncode == 0,
                "python3-grpcio or python3-msgpack is not installed (run tools/setup tests)")
        work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        # This component is the content of drover's package and archive.
        subprocess.run(["cmake", "--install", BUILD, "--prefix", work, "--component", "Unspecified"], check=True,
                       stdout=subprocess.DEVNULL)
        cls.drover, cls.project = work / "bin/drover", work / PLUGIN
        subprocess.run([cls.drover, "plugin", "new", "-template", "python", "driver", "snake"], cwd=work, check=True)
        subprocess.run(["make", "-C", cls.project, f"DROVER={cls.drover}", "release"], check=True)

    def test_it_passes_plugin_check(self) -> None:
        done = subprocess.run(["make", "-C", self.project, f"DROVER={self.drover}", "check"], stdout=subprocess.PIPE,
                              text=True)
        print(done.stdout)
        self.assertEqual(done.returncode, 0)
        for check in ("recover/same-task", "recover/exit-code", "runtime/user", "runtime/signals", "leaks/tasks"):
            self.assertRegex(done.stdout, rf"(?m)^pass +{check} ")

    def test_the_release_has_its_checksum(self) -> None:
        digest = hashlib.sha256((self.project / "build" / PLUGIN).read_bytes()).hexdigest()
        self.assertEqual((self.project / f"build/{PLUGIN}.sha256").read_text(), f"{digest}  {PLUGIN}\n")

    def test_a_failed_installation_names_the_cause(self) -> None:
        def install_with(file: str, method: str, statement: str) -> str:
            project = shutil.copytree(self.project, Path(self.enterContext(tempfile.TemporaryDirectory()), PLUGIN))
            source = (project / file).read_text()
            body = source.index("\n", source.index(f"async def {method}(")) + 1
            (project / file).write_text(f"{source[:body]}        {statement}\n{source[body:]}")
            subprocess.run(["make", "-C", project, f"DROVER={self.drover}", "release"], check=True)
            plugin = project / "build" / PLUGIN
            digest = hashlib.sha256(plugin.read_bytes()).hexdigest()
            return str(agent.cli("plugin", "install", "-sha256", digest, str(plugin), ok=False, timeout=20).stderr)

        agent = self.enterContext(Agent())
        # The connection closes well before the process exits.
        crash = "import os; os.write(2, b'no licence\\n'); os.execlp('sh', 'sh', '-c', 'sleep 0.1; exit 7')"
        self.assertIn("exited with code 7 (last output: no licence)",
                      install_with("plugin_server.py", "SetConfig", crash))
        self.assertRegex(install_with("driver_service.py", "Fingerprint", "raise KeyError('no licence')"),
                         "its fingerprint failed: .*no licence")

    def test_a_task_survives_the_plugin_and_the_agent_but_not_its_monitor(self) -> None:
        plugins = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (plugins / PLUGIN).symlink_to(self.project / "build" / PLUGIN)
        agent = self.enterContext(Agent(f'plugin_dir = "{plugins}"\nplugin "{PLUGIN}" {{ config {{}} }}'))
        script = "trap 'echo got HUP' HUP; trap 'echo stopped; exit 0' INT; echo ready; while :; do sleep 0.1; done"
        agent.run_job(job("s", [task("t", "snake", "/bin/sh", ["-c", script])],
                          RestartPolicy={"Attempts": 1, "Delay": 0, "Interval": 3600 * 10**9, "Mode": "fail"}))
        alloc = agent.wait_running("s", 1)[0]["ID"]

        def logged(text: str, count: int = 1) -> None:
            wait_for(text, lambda: Path(agent.log_files(alloc, "t")[0]).read_text().count(text) == count)

        def state() -> Any:
            return agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]

        logged("ready")
        monitor, = agent.wait_processes(f"{PLUGIN} monitor ", 1)
        pid = int(Path(f"/proc/{monitor}/task/{monitor}/children").read_text())
        os.kill(agent.wait_processes(f"{PLUGIN} $", 1)[0], signal.SIGKILL)
        agent.kill9()
        agent.start()
        wait_for("the recovery", lambda: agent.cli("alloc", "signal", "-s", "HUP", alloc, ok=False).returncode == 0)
        logged("got HUP")
        self.assertEqual((agent.find_processes(f"{PLUGIN} monitor "), state()["Restarts"]), ([monitor], 0))

        os.kill(monitor, signal.SIGKILL)
        wait_for("the orphan's end", lambda: process_start(pid) is None)
        logged("ready", 2)
        agent.delete("/v1/job/s")
        agent.wait_status("s", "complete")
        logged("stopped")
        self.assertEqual(os.listdir(f"{agent.data_dir}/client/tasks/.snake"), [])

        agent.run_job(job("bad", [task("t", "snake", "/no/such/program")], kind="batch"))
        events = agent.wait_status("bad", "failed")[0]["TaskStates"]["t"]["Events"]
        self.assertIn("No such file or directory: '/no/such/program'", str([each["DisplayMessage"] for each in events]))


if __name__ == "__main__":
    unittest.main(verbosity=2)
