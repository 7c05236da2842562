# SPDX-License-Identifier: Apache-2.0
"""A node's shutdown deregisters services before it signals tasks, and stops storage plugins last, whether or not the
agent was running. tests/host/shutdown_test.py covers systemd's part."""
import signal
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for


class NodeShutdown(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Agent(client=False)
        self.addCleanup(self.server.destroy)
        self.server.start(ready=False)
        self.client = Agent(server=False, servers=[f"127.0.0.1:{self.server.rpc}"])
        self.addCleanup(self.client.destroy)
        self.client.start()
        self.log, self.release = Path(self.client.dir, "order"), Path(self.client.dir, "release")
        self.log.touch()

    def recording_task(self, name: str, on_signal: str = ":", **more: Any) -> Any:
        script = (f"trap '{on_signal}; echo {name} stopped >> {self.log}; exit' USR1\n"
                  f"echo {name} started >> {self.log}; while :; do sleep 3600 & wait; done")
        return task(command="/bin/sh", args=["-c", script], KillSignal="SIGUSR1", KillTimeout=30 * 10**9, **more)

    def services(self) -> Any:
        return self.server.get("/v1/service/web")

    def test_with_and_without_a_running_agent(self) -> None:
        storage = {"ID": "disks", "Type": "node", "MountDir": "/csi", "HealthTimeout": 3600 * 10**9}
        self.server.run_job(job("storage", [self.recording_task("plugin", CSIPluginConfig=storage)], kind="system"))
        web = self.recording_task("web", f"until [ -e {self.release} ]; do sleep 0.05; done")
        self.server.run_job(job("web", [web], Services=[{"Name": "web", "Provider": "nomad"}],
                                RestartPolicy={"Attempts": 0, "Mode": "fail"}))
        for starts, running in enumerate((True, False), 1):
            wait_for("both tasks", lambda: self.log.read_text().count("started") == 2 * starts and self.services())
            self.release.unlink(missing_ok=True)
            if running:
                self.client.process.send_signal(signal.SIGPWR)
            else:
                self.client.stop(signal.SIGKILL)
                self.client.flags = ["-stop-tasks"]
                self.client.start(ready=False)
            wait_for("the deregistration", lambda: not self.services())
            self.release.touch()
            self.assertEqual(self.client.process.wait(120), 0)
            self.assertEqual(self.log.read_text().splitlines()[-2:], ["web stopped", "plugin stopped"])
            self.assertEqual(self.client.processes(), [])
            alloc, = self.server.allocs("web")
            self.assertEqual(alloc["ClientStatus"], "running")
            self.assertIn("Interrupted", [event["Type"] for event in alloc["TaskStates"]["t"]["Events"]])
            if running:
                self.client.start()
        self.assertIn("No tasks are running", self.client.cli("agent", "-config", self.client.config,
                                                              "-stop-tasks").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
