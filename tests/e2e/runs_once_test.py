#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The parts of the guarantees that the simulation imitates: the registry, the handover hook and the shim."""
import os
import signal
import unittest
import uuid
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for


class RunsOnce(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = self.enterContext(Agent('server {\n min_heartbeat_ttl = "500ms"\n}'))
        wait_for("the feature level", lambda: "raised the feature level" in self.agent.log())
        self.ledger, self.gate = Path(self.agent.dir, "ledger"), Path(self.agent.dir, "gate")
        self.ledger.touch()
        self.await_gate = f"until [ -e {self.gate} ]; do sleep 0.05; done"

    def script(self, name: str, text: str = ":", **more: Any) -> Any:
        """Returns a task that logs its start, and exits with 0 on SIGTERM."""
        return task(name, command="/bin/sh", args=["-c", f"trap 'exit 0' TERM; echo {name} >>{self.ledger}; {text}"],
                    **more)

    def starts(self) -> list[str]:
        return self.ledger.read_text().split()

    def wait_succeeded(self, job_id: str) -> None:
        wait_for("the outcome", lambda: self.agent.get(f"/v1/run/{job_id}")["Ended"])
        self.assertEqual(self.agent.get(f"/v1/run/{job_id}")["Status"], "succeeded")

    def test_the_replacement_of_finished_work_never_starts(self) -> None:
        upload = self.script("upload", self.await_gate, Lifecycle={"Hook": "poststop"})
        self.agent.run_job(job("train", [self.script("main"), upload], kind="batch"))
        wait_for("the poststop task", lambda: "upload" in self.starts())
        self.agent.put(f"/v1/allocation/{self.agent.allocs('train')[0]['ID']}/stop")
        wait_for("the replacement waits", lambda: "which this one replaces" in str(self.agent.allocs("train")))
        self.gate.touch()
        self.wait_succeeded("train")
        self.assertEqual(self.starts(), ["main", "upload"])

    def test_a_job_waits_for_the_port_of_a_lost_allocation(self) -> None:
        port = [{"ReservedPorts": [{"Label": "http", "Value": 18080}]}]
        holder = self.script("holder", f"trap '' INT; {self.await_gate}", KillTimeout=30 * 10**9)
        self.agent.run_job(job("holder", [holder], kind="batch", Networks=port, Requeue=False))
        self.agent.wait_running("holder", 1)
        self.agent.run_job(job("next", [self.script("next")], kind="batch", Networks=port))
        self.agent.put(f"/v1/node/{self.agent.get('/v1/nodes')[0]['ID']}/purge")
        # The servers place it only if the node is back before the holder's next report.
        wait_for("the node is back", lambda: "Killing" in str(self.agent.allocs("holder")))
        wait_for("the job waits", lambda: all("Waiting for port" in str(one) for one in self.agent.allocs("next")))
        self.assertEqual(self.starts(), ["holder"])
        self.gate.touch()
        self.wait_succeeded("next")

    def test_an_exit_on_the_sigterm_of_init_is_no_success(self) -> None:
        self.agent.run_job(job("train", [self.script("main", self.await_gate)], kind="batch"))
        self.agent.wait_running("train", 1)
        wait_for("the trap", self.starts)
        self.agent.stop()
        pid = min(self.agent.find_processes("^/bin/sh -c trap"))
        shim = int(Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])
        os.kill(shim, signal.SIGTERM)
        os.kill(pid, signal.SIGTERM)
        wait_for("the shim has recorded the exit", lambda: not Path(f"/proc/{pid}").exists())
        self.agent.kill_the_rest()
        boot_id = Path(self.agent.dir, "boot_id")
        boot_id.write_text(f"{uuid.uuid4()}\n")
        self.agent.env["DROVER_BOOT_ID_FILE"] = str(boot_id)
        self.gate.touch()
        self.agent.start()
        self.wait_succeeded("train")
        self.assertEqual(self.starts(), ["main", "main"])


if __name__ == "__main__":
    unittest.main()
