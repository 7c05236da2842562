# SPDX-License-Identifier: Apache-2.0
"""Gangs and arrays on a real agent: job files, validation, and what the CLI explains."""
import os
import unittest
from typing import Any

from drover import Agent, wait_for

# Each task runs until the test writes its exit code to a file.
JOB = """
job "%(name)s" {
  type = "%(kind)s"
  %(job)s
  group "g" {
    %(group)s
    restart {
      attempts = 0
    }
    task "t" {
      driver       = "raw_exec"
      kill_timeout = "30s"
      config {
        command = "/bin/sh"
        args    = ["-c", "%(first)s until [ -s ../alloc/exit ]; do sleep 0.05; done; exit $(cat ../alloc/exit)"]
      }
      resources {
        cpu    = 1
        memory = 16
      }
    }
  }
}
"""
RING = 'gang = "ring"\ncount = 2\n'
WARNING = 'warning {\nsignal = "%s"\nbefore = "%s"\n}\n'


class GangsAndArrays(unittest.TestCase):
    agent: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = Agent()
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start()

    def file(self, name: str, group: str, job: str = "", kind: str = "batch", first: str = "") -> str:
        return str(self.agent.job_file(JOB % {"name": name, "kind": kind, "job": job, "group": group, "first": first}))

    def start(self, name: str, group: str, job: str = "", kind: str = "batch", first: str = "") -> list[Any]:
        self.agent.cli("job", "run", "-detach", self.file(name, group, job, kind, first))
        return sorted(self.agent.wait_running(name, 2), key=lambda alloc: str(alloc["Name"]))

    def end(self, alloc: Any, code: int) -> None:
        with open(os.path.join(self.agent.alloc_dir(alloc["ID"]), "alloc", "exit"), "w") as file:
            file.write(str(code))

    def wait_shown(self, name: str, text: str) -> None:
        wait_for(text, lambda: text in self.agent.cli("job", "status", name).stdout)

    def test_a_batch_gang_without_attempts_fails_whole(self) -> None:
        group = RING + "reschedule {\nattempts = 0\n}"
        self.start("fails", group)
        members = self.start("fails", group)
        stored = self.agent.get("/v1/job/fails")
        self.assertEqual((stored["Version"], stored["Gangs"]), (0, [{"Name": "ring", "Recovery": "together"}]))
        self.end(members[1], 1)
        self.wait_shown("fails", 'Gang "ring" failed: rank 1 has no reschedule attempts left')
        self.agent.wait_status("fails", "complete")
        self.assertEqual(self.agent.get("/v1/job/fails")["Status"], "dead")

    def test_new_members_wait_for_all_old_ones_on_their_node(self) -> None:
        leader, other = self.start("moves", RING, first="trap '' INT TERM; touch ../alloc/ready;")
        for alloc in (leader, other):
            wait_for("the trap", lambda: os.path.exists(self.agent.alloc_dir(alloc["ID"]) + "/alloc/ready"))
        self.agent.cli("alloc", "stop", leader["ID"])
        self.wait_shown("moves", "restarted all members because rank 0 was stopped")
        self.end(leader, 0)
        self.agent.wait_status("moves", "complete")
        self.end(other, 0)
        old = self.agent.wait_status("moves", "complete", 2)
        ended = max(event["Time"] for alloc in old for event in alloc["TaskStates"]["t"]["Events"]
                    if event["Type"] == "Terminated")
        for alloc in self.agent.wait_running("moves", 2):
            started, = (event["Time"] for event in alloc["TaskStates"]["t"]["Events"] if event["Type"] == "Started")
            self.assertGreater(started, ended)
            self.end(alloc, 0)

    def test_a_service_gang_replaces_only_rank_0_and_keeps_metrics(self) -> None:
        leader, other = self.start("serves", RING + 'network {\nport "p" {}\n}', kind="service")
        path = "/v1/allocation/" + other["ID"]
        before = self.agent.get(path)
        self.agent.cli("alloc", "stop", leader["ID"])
        after = self.agent.get(path)
        new = self.agent.get("/v1/allocation/" + self.agent.get("/v1/allocation/" + leader["ID"])["NextAllocation"])
        self.assertEqual((new["Gang"]["Rank"], new["Gang"]["Members"]), (0, after["Gang"]["Members"]))
        self.assertEqual((after["DesiredStatus"], after.get("Metrics")), ("run", before["Metrics"]))

    def wait_dead(self, name: str) -> list[Any]:
        wait_for("the job to end", lambda: self.agent.get(f"/v1/job/{name}")["Status"] == "dead")
        wait_for("its allocations to end",
                 lambda: all(alloc["ClientStatus"] in ("complete", "failed") for alloc in self.agent.allocs(name)))
        return sorted(self.agent.allocs(name), key=lambda alloc: str(alloc["Name"]))

    def test_a_gang_ends_with_its_leader(self) -> None:
        leader, _ = self.start("led", RING, 'gang "ring" {\ncompletion = "leader"\n}')
        self.end(leader, 0)
        self.assertEqual([(alloc["ClientStatus"], alloc["DesiredDescription"]) for alloc in self.wait_dead("led")],
                         [("complete", ""), ("complete", "alloc was stopped because rank 0 of its gang succeeded")])

    def test_a_replaced_member_ends_at_the_deadline_of_its_gang(self) -> None:
        def deadline(alloc: Any) -> str:
            return str(wait_for("the deadline", lambda: self.agent.cli("alloc", "logs", alloc["ID"], ok=False).stdout))
        first = "printenv DROVER_DEADLINE;"
        leader, other = self.start("limited", RING + 'max_run_duration = "1h"', first=first)
        self.agent.cli("alloc", "stop", other["ID"])
        new = self.agent.get("/v1/allocation/" + self.agent.get("/v1/allocation/" + other["ID"])["NextAllocation"])
        self.assertEqual(new["Gang"]["Deadline"], self.agent.get("/v1/allocation/" + leader["ID"])["Gang"]["Deadline"])
        self.assertEqual(deadline(new), deadline(leader))
        self.assertAlmostEqual(int(deadline(leader)), leader["CreateTime"] // 10**9 + 3600, delta=5)

        self.agent.cli("job", "run", "-detach", self.file("limited", RING + 'max_run_duration = "1ms"', first=first))
        ended = {alloc["ID"]: alloc["ClientDescription"] for alloc in self.wait_dead("limited")}
        del ended[other["ID"]]
        self.assertEqual(ended, dict.fromkeys((leader["ID"], new["ID"]), "allocation exceeded max_run_duration"))

    def test_plan_warns_of_a_kill_timeout_that_nodes_shorten(self) -> None:
        text = JOB % {"name": "slow", "kind": "batch", "job": "", "group": "", "first": ""}
        for timeout, warns in (("30s", False), ("5m", True)):
            done = self.agent.cli("job", "plan", self.agent.job_file(text.replace("30s", timeout)), ok=False)
            self.assertEqual('but nodes with max_kill_timeout = "30s"' in done.stdout + done.stderr, warns)

    def test_plan_explains_the_topology(self) -> None:
        for setting, text in (
                ('preferred_topology = ["${meta.rack}", "${node.datacenter}"]',
                 "2 members placed within one ${node.datacenter}; no single ${meta.rack} had enough capacity"),
                ('required_topology = "${meta.rack}"', "room for 0 of its 2 allocations within one ${meta.rack}")):
            path = self.file("planned", RING, f'gang "ring" {{\n{setting}\n}}')
            self.assertIn(text, self.agent.cli("job", "plan", "-explain", path, ok=False).stdout)

    def test_plan_shows_a_changed_policy_as_an_in_place_update(self) -> None:
        self.start("edited", RING)
        path = self.file("edited", RING, 'gang "ring" {\nrecovery = "individual"\n}')
        shown = self.agent.cli("job", "plan", path).stdout
        self.assertRegex(shown, r'Recovery: +"together" => "individual"')
        self.assertIn("2 in-place update", shown)

    def test_an_array_keeps_its_progress_when_the_limit_changes(self) -> None:
        first, _ = self.start("array", "count = 5\nmax_concurrent = 2")
        self.wait_shown("array", "at most 2 of its 5 allocations at once; 3 are queued")
        self.end(first, 0)
        self.wait_shown("array", "2 are queued")
        self.assertEqual(self.agent.get("/v1/job/array/summary")["Summary"]["g"]["Queued"], 2)
        wider = "count = 5\nmax_concurrent = 4"
        self.start("array", wider)
        for alloc in self.agent.wait_running("array", 4):
            self.end(alloc, 0)
        self.assertIn("5 of 5 complete", self.agent.cli("job", "run", "-wait", self.file("array", wider)).stdout)
        self.assertEqual(len(self.agent.allocs("array")), 5)

    def test_invalid_settings_are_refused(self) -> None:
        for kind, group, policy, message in (
                ("batch", RING, 'recovery = "all"', 'recovery is "all", expected "together" or "individual"'),
                ("batch", RING, 'recovery_timeout = "2h"', "expected 1s to 1h"),
                ("batch", RING, 'required_topology = "rack"', 'has "rack", expected a node attribute'),
                ("batch", RING, 'preferred_topology = ["${node.rack}"]', "expected a node attribute"),
                ("batch", "", 'recovery = "individual"', 'gang "ring" has no members'),
                ("batch", RING + "disconnect {\nreplace = false\n}", 'recovery = "together"', "disconnect.replace"),
                ("service", RING + "update {\ncanary = 1\n}", 'recovery = "together"', "has canaries"),
                ("batch", RING, 'completion = "any"', 'completion is "any", expected "all" or "leader"'),
                ("service", RING, 'completion = "leader"', "completion is for batch jobs"),
                ("service", WARNING % ("SIGUSR1", "1m"), "", "warning is for batch and sysbatch jobs"),
                ("batch", WARNING % ("SIGKILL", "1m"), "", 'signal is "SIGKILL", expected SIGUSR1'),
                ("batch", WARNING % ("SIGUSR1", "0s"), "", "expected at least 1s"),
                ("batch", WARNING % ("SIGUSR1", "1h") + 'max_run_duration = "1h"', "", "less than the time limit"),
                ("batch", "max_concurrent = 0", "", "max_concurrent is 0, expected at least 1"),
                ("batch", RING + "max_concurrent = 1", "", "cannot be used in a gang"),
                ("service", "max_concurrent = 1", "", "max_concurrent is for batch jobs")):
            with self.subTest(message):
                path = self.file("bad", group, policy and f'gang "ring" {{\n{policy}\n}}', kind)
                self.assertIn(message, self.agent.cli("job", "run", "-detach", path, ok=False).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
