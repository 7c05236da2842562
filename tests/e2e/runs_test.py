# SPDX-License-Identifier: Apache-2.0
"""Outcomes, waiting, retries and records of batch jobs, through the CLI of a team on a recommended cluster."""
import csv
import io
import unittest
from typing import Any

from drover import ApiError, job, task
from two_teams import SharedNode, Team, shared_node


def script_job(job_id: str, script: str, **group: Any) -> dict[str, Any]:
    shell = task(driver="exec", command="/bin/sh", args=["-c", script], KillSignal="SIGKILL")
    once = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
    return dict(job(job_id, [shell], kind="batch", **once | group))


class Runs(unittest.TestCase):
    node: SharedNode
    team: Team

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(shared_node(("exec",)))
        cls.team = Team(cls.node.agent, "vision")
        cls.team.token = cls.token("alice", "vision")

    @classmethod
    def token(cls, name: str, policy: str) -> str:
        body = {"Name": name, "Type": "client", "Policies": [policy]}
        return str(cls.node.agent.put("/v1/acl/token", body)["SecretID"])

    def register(self, spec: dict[str, Any]) -> Any:
        return self.team.request("PUT", "/v1/jobs", {"Job": spec})

    def test_sweep_is_controlled_by_index_and_outlives_its_job(self) -> None:
        script = "case $NOMAD_ALLOC_INDEX in 1) exit 7;; 2) sleep 3600;; esac"
        self.register(script_job("sweep", script, Count=4, MaxConcurrent=2))
        self.assertEqual(self.team.cli("job", "wait", "sweep[1]", ok=False).returncode, 7)
        self.assertEqual(self.team.cli("job", "wait", "sweep[0,3]").returncode, 0)
        self.assertRegex(self.team.cli("job", "status", "sweep").stdout, r"\n1 +\w+ +failed +7 +1 ")
        self.assertRegex(self.team.cli("job", "allocs", "sweep").stdout, r"Modified +Index\n")
        changed = script_job("sweep", "true", Count=4, MaxConcurrent=2)
        plan = self.team.request("PUT", "/v1/job/sweep/plan", {"Job": changed})
        self.assertIn('stops 1 running allocation of batch job "sweep", which "alice" submitted', plan["Warnings"])
        self.team.cli("job", "cancel", "sweep[2]")
        self.team.cli("job", "retry", "sweep[1]")
        self.assertIn("failed with exit code 7", self.team.cli("job", "wait", "swe", ok=False).stdout)

        self.node.agent.cli("system", "gc")
        refused = self.team.cli("job", "retry", "swe", ok=False).stderr
        self.assertRegex(refused, '^Cannot retry "swe": run "sweep" has ended')
        shown = self.team.cli("runs", "swe").stdout
        self.assertRegex(shown, r"Submitter += alice\nOutcome += failed\nExit Code += 7\n")
        self.assertRegex(shown, r"\n1 +\w+ +failed +7 +2 .*\n2 +\w+ +cancelled ")
        self.assertIn("have been garbage-collected", shown)
        rows = csv.DictReader(io.StringIO(self.team.cli("runs", "-mine", "-csv").stdout))
        exported = [(row["job"], row["team"], row["status"], row["count"]) for row in rows]
        self.assertIn(("sweep", "vision", "failed", "4"), exported)
        self.assertNotIn("sweep", Team(self.node.agent, "speech").cli("runs", "-namespace", "*").stdout)

    def test_time_limit_is_not_a_success(self) -> None:
        text = """job "slow" {
          type = "batch"
          group "g" {
            max_run_duration = "1s"
            task "t" {
              driver      = "exec"
              kill_signal = "SIGKILL"
              config {
                command = "/bin/sleep"
                args    = ["600"]
              }
            }
          }
        }"""
        done = self.team.cli("job", "run", "-wait", "-", stdin=text, ok=False)
        self.assertEqual(done.returncode, 3, done.stderr)
        self.assertIn("0 of 1 complete, 1 timed-out", done.stdout)
        self.assertEqual(self.team.cli("job", "wait", "slow", ok=False).returncode, 124)
        again = self.team.cli("job", "run", "-wait", "-", stdin=text, ok=False)
        self.register(script_job("slower", "true"))
        self.assertIn("matches several runs", self.team.cli("job", "cancel", "slo", ok=False).stderr)
        self.assertIn("nothing is started. To run it again: drover job retry slow", again.stdout + again.stderr)

    def test_mistyped_namespace_is_pointed_out(self) -> None:
        for command in ("runs", "queue", "health", "usage", "job wait sweep"):
            done = self.node.agent.cli(*command.split(), ok=False, env={"NOMAD_NAMESPACE": "visoin"})
            self.assertIn('the namespace "visoin" does not exist', done.stderr, command)

    def test_dispatcher_cancels_only_its_own_children(self) -> None:
        self.register(script_job("worker", "sleep 3600") | {"ParameterizedJob": {}})
        rules = 'namespace "vision" { capabilities = ["dispatch-job", "read-job"] }'
        self.node.agent.put("/v1/acl/policy/dispatch", {"Name": "dispatch", "Rules": rules})
        bob, eve = self.token("bob", "dispatch"), self.token("eve", "dispatch")
        agent = self.node.agent
        child = agent.request("PUT", "/v1/job/worker/dispatch?namespace=vision", {}, token=bob)["DispatchedJobID"]
        with self.assertRaisesRegex(ApiError, "403"):
            agent.request("PUT", f"/v1/run/{child}?namespace=vision", {"Action": "cancel"}, token=eve)
        agent.request("PUT", f"/v1/run/{child}?namespace=vision", {"Action": "cancel"}, token=bob)
        self.assertIn("was cancelled", self.team.cli("job", "wait", child, ok=False).stdout)


if __name__ == "__main__":
    unittest.main()
