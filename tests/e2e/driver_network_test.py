# SPDX-License-Identifier: Apache-2.0
"""Networks that a driver insists on making: the agent's CreateNetwork and DestroyNetwork, with the scripted mock driver
whose plugin, and the agent, are killed in the middle of them.
"""
import os
import re
import shutil
import signal
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import BUILD, Agent, job, task, wait_for  # noqa: E402

MOCK = os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-driver-mock")
ONCE = dict(RestartPolicy={"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**9},
            ReschedulePolicy={"Attempts": 0, "Unlimited": False})


class Networks(unittest.TestCase):
    def begin(self, script=""):
        self.agent = Agent(f'plugin "drover-driver-mock" {{\n config {{\n  must_create_network = true\n{script}\n }}\n}}\n')
        self.addCleanup(self.agent.destroy)
        plugins = os.path.join(self.agent.data_dir, "plugins")
        os.makedirs(plugins)
        shutil.copy(MOCK, plugins)
        self.agent.start()
        wait_for("the mock driver", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "mock_driver"))

    def submit(self):
        self.agent.run_job(job("net", [task(driver="mock_driver", Config={"run_for": "1h"})],
                               Networks=[{"Mode": "none"}], **ONCE))
        return wait_for("an allocation", lambda: self.agent.allocs("net"))[0]["ID"]

    def calls(self, alloc):
        """What the plugin was asked about this allocation's network: "Create", "Destroy" and the label it came with."""
        found = []
        for line in self.agent.log().splitlines():
            if alloc in line and (m := re.search(r"\[INFO\].*(Create|Destroy)Network", line)):
                label = re.search(r"label=\"?([^\s\"]+)", line)
                found.append(m.group(1) + (f" {label.group(1)}" if label else ""))
        return found

    def wait_call(self, alloc, call, count=1):
        wait_for(f"{call} {count} times", lambda: len([c for c in self.calls(alloc) if c.startswith(call)]) >= count)

    def kill_plugin(self):
        os.kill(self.agent.find_processes("drover-driver-mock")[0], signal.SIGKILL)

    def end(self, alloc):
        """Stops the job: the driver is told, and no record is left."""
        self.agent.delete("/v1/job/net")
        self.agent.wait_status("net", "complete")
        self.wait_call(alloc, "Destroy")
        wait_for("no record", lambda: os.listdir(os.path.join(self.agent.data_dir, "client", "netns")) == [])

    def test_it_is_asked_once_and_told_of_the_end(self):
        self.begin()
        alloc = self.submit()
        self.agent.wait_running("net", 1)
        self.agent.kill9()
        self.agent.start()
        self.agent.wait_running("net", 1)
        self.kill_plugin()
        self.end(alloc)
        self.assertEqual(self.calls(alloc), ["Create", f"Destroy {alloc}"])

    def test_the_plugin_dies_over_create(self):
        self.begin('rpc {\n name = "CreateNetwork"\n delay = "2s"\n }')
        alloc = self.submit()
        self.wait_call(alloc, "Create")
        self.kill_plugin()
        self.agent.wait_running("net", 1)
        self.assertEqual(self.calls(alloc), ["Create", "Create"])
        self.end(alloc)

    def test_the_plugin_dies_over_destroy(self):
        self.begin('rpc {\n name = "DestroyNetwork"\n delay = "2s"\n }')
        alloc = self.submit()
        self.agent.wait_running("net", 1)
        self.agent.delete("/v1/job/net")
        self.wait_call(alloc, "Destroy")
        self.kill_plugin()
        self.agent.wait_status("net", "complete")
        self.wait_call(alloc, "Destroy", 2)
        self.end(alloc)
        self.assertEqual(self.calls(alloc), ["Create"] + [f"Destroy {alloc}"] * 2)

    def test_the_agent_dies_over_create(self):
        self.begin('rpc {\n name = "CreateNetwork"\n delay = "2s"\n }')
        alloc = self.submit()
        self.wait_call(alloc, "Create")
        self.agent.kill9()
        self.agent.start()
        self.agent.wait_running("net", 1)
        # Whether the first one came to something nobody knows: it is destroyed, by its allocation's id.
        self.assertEqual(self.calls(alloc), ["Create", "Destroy none", "Create"])
        self.end(alloc)

    def test_a_refusal_is_told_and_undone(self):
        self.begin('rpc {\n name = "CreateNetwork"\n error = "no more addresses"\n times = 1\n }')
        alloc = self.submit()
        self.agent.wait_status("net", "failed")
        events = self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]["Events"]
        text, = [e["DisplayMessage"] for e in events if e["Type"] == "Setup Failure"]
        self.assertRegex(text, r"^failed to setup alloc: create network: .*no more addresses$")
        self.wait_call(alloc, "Destroy")
        self.assertEqual(self.calls(alloc), ["Create", "Destroy none"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
