# SPDX-License-Identifier: Apache-2.0
"""A real agent with a RemoteDriver whose outside system fails on request (outage_plugin.cpp)."""
import os
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, Agent, job, task, wait_for
from require import require

PLUGIN = os.path.abspath(os.path.join(BUILD, "tests", "e2e", "outage_plugin"))
SECOND = 10**9


class Outage(unittest.TestCase):
    def setUp(self) -> None:
        self.system = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("jobs", "submitted", "plugins"):
            (self.system / name).mkdir()
        (self.system / "plugins" / "outage").symlink_to(PLUGIN)
        self.agent = self.enterContext(Agent(f'''plugin_dir = "{self.system}/plugins"
            server {{ min_heartbeat_ttl = "250ms" }}
            plugin "outage" {{
              config {{ system = "{self.system}" }}
            }}'''))
        wait_for("the driver", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "outage"))

    def submit(self, name: str, kind: str = "service", **more: Any) -> None:
        settings = {"KillTimeout": SECOND // 2, "KillSignal": "SIGTERM", **more}
        self.agent.run_job(job(name, [task(driver="outage", Config={}, **settings)], kind, RestartPolicy={
            "Attempts": 3, "Mode": "fail", "Interval": 600 * SECOND, "Delay": SECOND // 10}))

    def start(self, name: str, kind: str = "service", **more: Any) -> str:
        self.submit(name, kind, **more)
        return str(self.agent.wait_running(name, 1)[0]["ID"])

    def jobs(self, alloc: str = "", folder: str = "jobs") -> list[str]:
        return sorted(path.name for path in (self.system / folder).glob(f"{alloc}*_t_????????"))

    def wait_event(self, name: str, text: str) -> None:
        def events() -> str:
            return "\n".join(f"{event['Type']}: {event['DisplayMessage']}" for alloc in self.agent.allocs(name)
                             for state in (alloc["TaskStates"] or {}).values() for event in state["Events"])
        wait_for(f"the event {text!r}", lambda: text in events())

    def problems(self) -> dict[str, str]:
        return {one["Kind"]: one["Description"] for one in self.agent.get("/v1/problems")["Problems"]}

    def wait_problem(self, kind: str) -> str:
        return str(wait_for(kind, lambda: self.problems().get(kind)))

    def end_outage(self) -> None:
        (self.system / "away").unlink()

    def wait_no_problems(self) -> None:
        wait_for("no problems", lambda: not [kind for kind in self.problems() if kind.startswith(("task-", "driver-"))])

    def test_tasks_that_were_stopped_during_an_outage_are_removed_after_it(self) -> None:
        waits, forced = self.start("waits"), self.start("forced")
        (self.system / "away").touch()
        self.assertIn("the system is away", self.wait_problem("driver-unhealthy"))
        for name in ("waits", "forced"):
            self.agent.cli("job", "stop", "-detach", name)
            self.wait_event(name, "Cannot stop the task: ")
        self.agent.cli("alloc", "stop", "-detach", "-force", forced)
        self.agent.wait_status("forced", "complete")
        self.wait_event("forced", "Killed: the task may still run")
        self.agent.cli("system", "gc")
        self.agent.kill9()
        self.agent.start()
        self.assertRegex(self.wait_problem("task-not-removed"), f"{forced[:8]}.*the system is away")
        self.assertIn("has not removed", self.agent.cli("health", ok=False).stdout)
        self.assertEqual(self.agent.get(f"/v1/allocation/{waits}")["ClientStatus"], "running")
        self.assertEqual(len(self.jobs()), 2)
        self.end_outage()
        self.agent.wait_status("waits", "complete")
        wait_for("the removal", lambda: not self.jobs())
        self.wait_no_problems()

    def test_a_start_whose_answer_is_lost_leaves_one_copy(self) -> None:
        (self.system / "lose-answer").touch()
        self.submit("app")
        self.wait_event("app", "Not cleaned up yet")
        self.assertIn("(default/app)", self.wait_problem("task-not-removed"))
        first, = self.jobs()
        self.end_outage()
        self.agent.wait_running("app", 1)
        second, = self.jobs()
        self.assertNotEqual(first, second)

    def test_a_task_is_found_after_its_plugin_died_in_the_start(self) -> None:
        (self.system / "crash").touch()
        self.submit("app")
        self.wait_event("app", "Cannot tell yet whether the task exists")
        self.assertIn("the system is away", self.wait_problem("task-unreachable"))
        self.end_outage()
        self.agent.wait_running("app", 1)
        self.assertEqual(len(self.jobs(folder="submitted")), 1)
        self.wait_no_problems()

    def test_after_a_loss_of_state_wanted_tasks_are_taken_over_and_others_removed(self) -> None:
        wanted, unwanted = self.start("wanted"), self.start("unwanted")
        before = self.jobs(wanted)
        (self.system / "away").touch()
        self.agent.cli("job", "stop", "-detach", "unwanted")
        self.wait_event("unwanted", "Killing")
        self.agent.kill9()
        for path in Path(self.agent.data_dir, "client").glob("state.db*"):
            path.unlink()
        self.agent.start()
        self.assertIn(unwanted[:8], self.wait_problem("task-orphaned"))
        self.end_outage()
        wait_for("the orphan's removal", lambda: self.jobs() == before)
        self.wait_no_problems()
        self.agent.cli("job", "stop", "-detach", "wanted")
        self.agent.wait_status("wanted", "complete")
        self.assertEqual(self.jobs(), [])
        self.assertEqual(self.jobs(wanted, "submitted"), before)

    def test_a_refused_signal_a_waiting_start_and_a_blocked_poll(self) -> None:
        self.start("refuses", KillSignal="SIGINT")
        self.agent.cli("job", "stop", "-detach", "refuses")
        self.wait_event("refuses", "only TERM and KILL are supported")
        self.agent.wait_status("refuses", "complete")
        self.assertEqual(self.jobs(), [])

        (self.system / "queue-full").touch()
        self.submit("queued")
        wait_for("the submission", (self.system / "waiting").exists)
        self.agent.cli("job", "stop", "-detach", "queued")
        self.wait_event("queued", "Killing")
        queued = self.agent.wait_status("queued", "complete")[0]["ID"]
        for name in ("queue-full", "waiting"):
            (self.system / name).unlink()

        blocked, = self.jobs(self.start("blocked"))
        exits, = self.jobs(self.start("exits", "batch"))
        (self.system / f"block-{blocked}").touch()
        wait_for("the blocked poll", (self.system / "waiting").exists)
        (self.system / "jobs" / exits).write_text("ended")
        self.agent.wait_status("exits", "complete")
        self.assertEqual(self.jobs(queued, "submitted"), [])


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
