#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A client whose data directory is a copy is refused, and the original is not disturbed."""
import contextlib
import os
import subprocess
import unittest
import uuid
from pathlib import Path
from types import SimpleNamespace

from drover import Agent, job, task, wait_for
from require import require
from servers import Server, health

TASK = "^/bin/sleep 3600"


def new_boot(agent: Agent) -> None:
    path = Path(agent.dir, "boot_id")
    path.write_text(f"{uuid.uuid4()}\n")
    agent.env["DROVER_BOOT_ID_FILE"] = str(path)


class CopiedClient(unittest.TestCase):
    def setUp(self) -> None:
        stack = self.enterContext(contextlib.ExitStack())
        self.server = stack.push(Server("a", more='min_heartbeat_ttl = "500ms"\nheartbeat_grace = "10m"'))
        self.server.start(ready=False)
        self.original = stack.enter_context(Agent(server=False, servers=[self.server.rpc_address]))
        self.copy = stack.push(Agent(server=False, servers=[self.server.rpc_address]))
        self.server.run_job(job("web", [task()], RestartPolicy={"Attempts": 2, "Delay": 1}))
        self.server.wait_running("web", 1)
        self.pids = self.original.wait_processes(TASK, 1)
        self.original.stop()
        subprocess.run(["cp", "-a", self.original.data_dir, self.copy.data_dir], check=True)

    def start_original(self) -> None:
        self.original.start(ready=False)
        wait_for("the original is registered", lambda: health(self.original, "client") == (200, "ok"))

    def test_a_copy_on_another_machine_is_refused(self) -> None:
        new_boot(self.copy)
        # Simulate another machine by hiding the original client's files, sockets and cgroups from the copy.
        cgroups = [path for path in self.original.cgroups() if path.endswith(self.original.cgroup)]
        hide = "".join(f"mount -t tmpfs tmpfs {path}; " for path in (self.original.dir, "/run", *cgroups))
        self.copy.host = SimpleNamespace(enter=["unshare", "--mount", "sh", "-ec", hide + 'exec "$@"', "sh"])
        self.copy.start(ready=False)  # the copy must be refused even if it starts before the original
        wait_for("the copy waits", lambda: "whether that agent still runs" in health(self.copy, "client")[1])
        self.start_original()
        self.server.run_job(job("late", [task(args=["3601"])]))
        self.original.wait_processes("^/bin/sleep 3601", 1)
        wait_for("the copy is refused", lambda: "is a copy of the other" in health(self.copy, "client")[1])
        self.assertIn("refused a second agent with the same node ID", self.server.log())
        self.assertEqual(self.copy.find_processes("^/bin/sleep"), [])
        self.assertEqual(self.original.find_processes(TASK), self.pids)

        self.original.kill9()
        self.original.kill_the_rest()
        new_boot(self.original)
        self.start_original()
        self.original.wait_processes(TASK, 1)

    def test_a_copy_on_the_same_machine_does_not_start(self) -> None:
        new_boot(self.copy)  # the copy must be detected even if the machine has rebooted since it was made
        self.copy.start(ready=False)
        self.assertEqual(wait_for("the copy exits", self.copy.process.poll), 1)
        self.assertIn(f"is a copy of {self.original.data_dir}/client", self.copy.log())
        self.start_original()
        wait_for("the restart notice", lambda: "waiting for an agent that is restarting" in self.server.log())
        self.assertEqual(self.original.find_processes(TASK), self.pids)


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
