# SPDX-License-Identifier: Apache-2.0
"""A device plugin's Prepare and Release under a real agent, and health changes that are pushed or overdue."""
import os
import shutil
import unittest
from typing import Any

from drover import BUILD, Agent, job, process_start, task, wait_for


class DeviceCase(unittest.TestCase):
    def make_agent(self, config: str) -> None:
        self.agent = Agent(config)
        self.addCleanup(self.agent.destroy)
        self.addCleanup(self.agent.stop)
        self.state = os.path.join(self.agent.dir, "state")

    def start_mock(self, ids: str) -> None:
        self.make_agent("")
        self.call_log = os.path.join(self.agent.dir, "calls")
        with open(self.agent.config, "a") as f:
            f.write(f'plugin "mock" {{\n config {{\n state_file = "{self.state}"\n call_log = "{self.call_log}"\n'
                    f' group {{ ids = {ids} }}\n }}\n}}\n')
        plugins = os.path.join(self.agent.data_dir, "plugins")
        os.makedirs(plugins)
        shutil.copy(os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-device-mock"), plugins)
        open(self.call_log, "w").close()
        self.agent.start()
        wait_for("the devices", self.health)

    def set_state(self, text: str) -> None:
        with open(self.state + ".new", "w") as f:
            f.write(text + "\n")
        os.rename(self.state + ".new", self.state)

    def calls(self) -> list[str]:
        with open(self.call_log) as f:
            return f.read().splitlines()

    def health(self) -> list[str]:
        node = self.agent.get("/v1/node/" + self.agent.get("/v1/nodes")[0]["ID"])
        return ["healthy" if device["Healthy"] else device["HealthDescription"]
                for group in node["NodeResources"]["Devices"] or [] for device in group["Instances"]]

    def submit(self, job_id: str) -> None:
        resources = {"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": "gpu", "Count": 1}]}
        self.agent.run_job(job(job_id, [task(Resources=resources)], RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))

    def wait_event(self, job_id: str, text: str) -> None:
        wait_for(text, lambda: any(text in event["DisplayMessage"] for alloc in self.agent.allocs(job_id)
                                   for state in (alloc["TaskStates"] or {}).values() for event in state["Events"]))

    def wait_blocked(self, job_id: str) -> None:
        wait_for("a blocked evaluation",
                 lambda: any(e["Status"] == "blocked" for e in self.agent.get(f"/v1/job/{job_id}/evaluations")))


class Claims(DeviceCase):
    def test_a_device_is_released_despite_agent_kills_and_garbage_collection(self) -> None:
        self.start_mock('["d0"]')
        agent = self.agent
        self.submit("a")
        alloc = agent.wait_running("a", 1)[0]["ID"]
        self.assertEqual(self.calls(), ["Prepare d0 default/a/t", "Reserve d0"])
        agent.cli("alloc", "restart", alloc)
        # An agent that dies before the start has to reserve the device again.
        wait_for("the restart", lambda: sum(
            event["Type"] == "Started" for event in agent.allocs("a")[0]["TaskStates"]["t"]["Events"]) == 2)
        agent.kill9()
        self.set_state("Release hang")
        agent.start()
        agent.delete("/v1/job/a")
        self.submit("b")
        self.wait_event("b", "Waiting for device mock/gpu/mock[d0] to be released")
        wait_for("the release", lambda: "Release d0 default/a/t" in self.calls())
        self.assertEqual(self.calls()[2:], ["Reserve d0", "Release d0 default/a/t"])
        self.assertFalse(agent.find_processes(r"sleep 3600"))

        self.set_state("Release fail the wipe failed")
        wait_for("the reason", lambda: self.health() == ["not released after its last task: the wipe failed"])
        agent.wait_status("a", "complete")
        wait_for("its collection", lambda: agent.put("/v1/client/gc") or not os.path.exists(agent.alloc_dir(alloc)))
        agent.kill9()
        self.set_state("")
        before = len(self.calls())
        agent.start()
        agent.wait_running("b", 1)
        self.assertEqual(self.calls()[before:][-3:], ["Release d0 default/a/t", "Prepare d0 default/b/t", "Reserve d0"])
        wait_for("a healthy device", lambda: self.health() == ["healthy"])

    def test_a_stop_interrupts_prepare_and_an_operator_ends_a_failing_release(self) -> None:
        self.start_mock('["d0"]')
        self.set_state("Prepare retry warming up\nRelease crash")
        self.submit("a")
        self.wait_event("a", "Cannot prepare device mock/gpu/mock[d0] yet: warming up")
        self.agent.delete("/v1/job/a")
        self.agent.wait_status("a", "complete")
        wait_for("the reason", lambda: self.health()[0].startswith("not released"))
        self.submit("b")
        self.wait_blocked("b")
        self.set_state("Release fail still broken")
        wait_for("the new reason", lambda: self.health()[0].endswith("still broken"))
        self.agent.cli("node", "device", "clear", "d0")
        self.agent.wait_running("b", 1)


class Reports(DeviceCase):
    def test_a_statistic_that_is_not_a_number_is_left_out(self) -> None:
        def details() -> Any:
            groups = self.agent.get("/v1/client/stats")["DeviceStats"]
            return groups and groups[0]["InstanceStats"]["d0"]["Stats"]

        self.start_mock('["d0"]')
        wait_for("a temperature", lambda: details() and "temperature" in details()["Attributes"])
        self.set_state("Stats nan")
        wait_for("no temperature", lambda: not details()["Attributes"])
        self.assertIn("ecc", details()["Nested"])
        self.assertNotIn("temperature", str(self.agent.get("/v1/metrics")))
        self.assertNotIn("temperature", self.agent.cli("node", "status", "-self", "-stats").stdout)

    def test_a_gpu_error_is_reported_before_the_next_poll(self) -> None:
        self.make_agent('plugin "nvidia" {\n config { fingerprint_period = "1h" }\n}')
        self.agent.env.update(LD_LIBRARY_PATH=os.path.join(BUILD, "lib", "drover", "fake-nvml"),
                              DROVER_FAKE_GPUS=self.state)
        self.set_state("gpu uuid=GPU-a name=X minor=0 bus=3")
        self.agent.start()
        wait_for("the GPU", lambda: self.health() == ["healthy"])
        self.set_state("gpu uuid=GPU-a name=X minor=0 bus=3 xid=79")
        wait_for("the error", lambda: "Xid 79" in self.health()[0])
        self.agent.cli("node", "device", "clear", "GPU-a")
        wait_for("the repaired GPU", lambda: self.health() == ["healthy"])


class OverdueFingerprint(DeviceCase):
    def test_it_blocks_placements_and_spares_running_tasks(self) -> None:
        self.start_mock('["d0", "d1"]')
        self.submit("a")
        self.agent.wait_running("a", 1)
        process, = self.agent.wait_processes(r"sleep 3600", 1)
        began = process_start(process)
        self.set_state("Fingerprint hang")
        overdue = "The plugin's fingerprint has not returned within 30s"
        wait_for("the report", lambda: self.health() == [overdue, overdue])
        self.submit("b")
        self.wait_blocked("b")
        # The agent polls the health of a task's devices as often as it samples their statistics.
        samples: set[str] = set()
        while len(samples) < 4:
            samples.add(wait_for("the next sample", lambda: (
                time := self.agent.get("/v1/client/stats")["DeviceStats"][0]["InstanceStats"]["d0"]["Timestamp"])
                not in samples and time))
        self.set_state("")
        self.agent.wait_running("b", 1)
        self.assertEqual(process_start(process), began)
        self.agent.wait_running("a", 1)


if __name__ == "__main__":
    unittest.main()
