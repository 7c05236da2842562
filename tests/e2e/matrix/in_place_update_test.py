# SPDX-License-Identifier: Apache-2.0
"""Updates a task in place at moments in its lifecycle that matrix_test.py hits only by chance."""
import os
import shutil
import signal
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, Agent, job, task, wait_for

CONFIG = """
client { network_interface = "lo" }
plugin "mock" {
  config {
    group {
      name = "x1"
      ids  = ["d0"]
    }
  }
}
"""


class InPlaceUpdate(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent(CONFIG)
        self.addCleanup(self.agent.destroy)
        plugins = Path(self.agent.data_dir, "plugins")
        plugins.mkdir(parents=True)
        shutil.copy(f"{BUILD}/lib/drover/test-plugins/drover-device-mock", plugins)
        self.agent.start()

    def submit(self, tasks: list[dict[str, Any]], tag: str) -> None:
        """Submits a job in which each task has a service with the task's name and the given tag."""
        self.agent.run_job(job("app", [dict(one, Services=[{"Name": one["Name"], "Provider": "nomad", "Tags": [tag]}])
                                       for one in tasks]))

    def wait_tag(self, service: str, tag: str) -> None:
        wait_for(f"{service} has the tag {tag}",
                 lambda: [one["Tags"] for one in self.agent.get(f"/v1/service/{service}")] == [[tag]])

    def test_a_task_with_a_template_gets_its_first_service(self) -> None:
        main = task("main", Templates=[{"EmbeddedTmpl": "text", "DestPath": "local/file"}])
        self.agent.run_job(job("app", [main]))
        self.agent.wait_running("app", 1)
        pids = self.agent.wait_processes("^/bin/sleep 3600", 1)
        self.submit([main], "new")
        self.wait_tag("main", "new")
        self.assertEqual(self.agent.find_processes("^/bin/sleep 3600"), pids)

    def test_an_update_during_setup_keeps_the_results_of_setup(self) -> None:
        wait_for("the device", lambda: self.agent.get("/v1/nodes?resources=true")[0]["NodeResources"]["Devices"])
        plugin, = self.agent.wait_processes(r"^\S*drover-device-mock ", 1)
        main = task("main", args=["3601"])
        main["Resources"]["Devices"] = [{"Name": "mock/gpu/x1", "Count": 1}]
        os.kill(plugin, signal.SIGSTOP)  # the task "main" now blocks while waiting for its device
        for tag in ("old", "new"):
            self.submit([main, task("other")], tag)
            self.wait_tag("other", tag)
        os.kill(plugin, signal.SIGCONT)
        self.wait_tag("main", "new")
        pid, = self.agent.wait_processes("^/bin/sleep 3601", 1)
        environment = Path(f"/proc/{pid}/environ").read_text().split("\0")
        self.assertEqual([entry for entry in environment if entry.startswith("MOCK_DEVICES=")], ["MOCK_DEVICES=d0"])


if __name__ == "__main__":
    unittest.main()
