# SPDX-License-Identifier: Apache-2.0
"""After the death of agent and plugin one task's RecoverTask kills every plugin that is asked, or is never answered, with
the real mock plugin. The agent comes up all the same, the plugin's other tasks and those of other drivers are taken over
as they were, and that one ends with the truth among its events. Also a plugin that is stopped in its tracks.
"""
import os
import shutil
import signal
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..", "support"))
from drover import BUILD, Agent, job, process_start, task, wait_for  # noqa: E402

MOCK = os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-driver-mock")
ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**9},
        "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
GOOD = 4


class Recover(unittest.TestCase):
    def begin(self, **bad):
        """Tasks of the mock driver that are as they should be, one of raw_exec, and one of the mock that is not."""
        self.agent = Agent('plugin "drover-driver-mock" {\n  config {}\n}\n')
        self.addCleanup(self.agent.destroy)
        folder = os.path.join(self.agent.data_dir, "plugins")
        os.makedirs(folder)
        shutil.copy(MOCK, folder)
        self.agent.start()
        wait_for("the mock driver", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "mock_driver"))
        self.submit("good", count=GOOD)
        self.agent.run_job(job("raw", [task()]))
        if bad:
            self.submit("bad", **bad)
            self.bad = self.agent.wait_running("bad", 1)[0]["ID"]
        self.good = [a["ID"] for a in self.agent.wait_running("good", GOOD)]
        self.agent.wait_running("raw", 1)
        self.sleeper = self.process("^/bin/sleep 3600")
        # The mock driver sends an event of its own for each start; an event alone reaches the servers a moment later.
        wait_for("their driver's event", lambda: all("Driver" in self.states()[alloc][3] for alloc in self.good))
        self.before = self.states()

    def submit(self, name, count=1, **config):
        self.agent.run_job(job(name, [task(driver="mock_driver", Config=dict({"run_for": "1h"}, **config))], count=count,
                               **ONCE))

    def process(self, pattern):
        pid, = self.agent.find_processes(pattern)
        return pid, process_start(pid)

    def states(self):
        """What a restart or a lost task would change."""
        return {a["ID"]: (a["ClientStatus"], a["TaskStates"]["t"]["StartedAt"], a["TaskStates"]["t"]["Restarts"],
                          [e["Type"] for e in a["TaskStates"]["t"]["Events"]])
                for name in ("good", "raw") for a in self.agent.allocs(name)}

    def plugin(self):
        return next((p for p in self.agent.get("/v1/plugins")["Plugins"] if "drover-driver-mock" in p["File"]), {})

    def kill_both(self):
        self.agent.kill9()
        os.kill(self.process("drover-driver-mock")[0], signal.SIGKILL)
        self.agent.start()

    def expect_others_held(self):
        """Only a task that the plugin has taken over can be sent a signal."""
        for alloc in self.good:
            wait_for("taken over", lambda: self.agent.cli("alloc", "signal", "-s", "SIGUSR1", alloc,
                                                          ok=False).returncode == 0)

    def expect_others_as_they_were(self):
        self.expect_others_held()
        after = self.states()
        for state in after.values():  # what was just sent
            while state[3][-1] == "Signaling":
                state[3].pop()
        self.assertEqual(after, self.before)
        self.assertEqual(self.process("^/bin/sleep 3600"), self.sleeper)
        self.agent.delete("/v1/job/good")
        self.agent.wait_status("good", "complete", GOOD)

    def expect_bad_lost(self, reason, seconds):
        alloc = self.agent.wait_status("bad", "failed", seconds=seconds)[0]
        events = {e["Type"]: e["DisplayMessage"] for e in alloc["TaskStates"]["t"]["Events"]}
        self.assertIn(reason, events["Failed Restoring Task"])
        self.assertTrue(alloc["TaskStates"]["t"]["Failed"])
        self.assertIn(reason, self.agent.cli("alloc", "status", self.bad).stdout)

    def test_a_task_whose_recovery_kills_the_plugin(self):
        self.begin(crash_at="RecoverTask")
        self.kill_both()
        wait_for("it is seen to be down", lambda: self.plugin().get("State") == "backing off", every=0.005)
        self.expect_bad_lost("its plugin died at RecoverTask 5 times in a row", 60)
        found = wait_for("it stays up", lambda: (p := self.plugin())["State"] == "healthy" and p)
        self.assertGreater(found["Launches"], 5)
        self.expect_others_as_they_were()
        self.assertEqual(self.plugin()["PID"], found["PID"])
        self.assertRegex(self.agent.log(), "retrying those last, one at a time: driver=mock_driver")

    def test_a_recovery_that_is_never_answered(self):
        self.begin(hang_at="RecoverTask")
        self.kill_both()
        self.expect_others_held()
        pid = self.plugin()["PID"]
        wait_for("the event", lambda: "Cannot tell yet whether the task exists" in str(self.agent.allocs("bad")))
        self.assertEqual(self.agent.allocs("bad")[0]["ClientStatus"], "running")
        self.assertEqual(self.plugin()["PID"], pid)  # it answers everything else
        self.expect_others_as_they_were()

    def test_a_plugin_that_hangs_is_replaced(self):
        self.begin()
        pid, _ = self.process("drover-driver-mock")
        os.kill(pid, signal.SIGSTOP)
        self.agent.kill9()
        self.agent.start()
        wait_for("another one", lambda: self.plugin().get("State") == "healthy" and self.plugin()["PID"] != pid)
        self.assertNotIn(pid, self.agent.find_processes("drover-driver-mock"))
        self.assertIn("did not respond after the agent's restart", self.agent.log())
        self.expect_others_as_they_were()


if __name__ == "__main__":
    unittest.main(verbosity=2)
