# SPDX-License-Identifier: Apache-2.0
"""Dependencies between jobs, with real tasks and the CLI. tests/sim/cluster/dependencies_test.cpp covers faults."""
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, ApiError, job, task, wait_for

JOB_FILE = """
job "%s" {
  type = "batch"
  %s
  task "t" {
    driver = "raw_exec"
    config {
      command = "/bin/true"
    }
  }
}
"""


def batch(job_id: str, script: str = "true", **after: str) -> Any:
    spec = job(job_id, [task(command="/bin/sh", args=("-c", script))], "batch",
               RestartPolicy={"Attempts": 0, "Mode": "fail"}, ReschedulePolicy={"Attempts": 0, "Unlimited": False})
    return spec | {"Dependencies": [{"JobID": other, "After": condition} for other, condition in after.items()]}


class Dependencies(unittest.TestCase):
    agent: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = cls.enterClassContext(Agent())

    def start_gated(self, job_id: str) -> Path:
        """Starts a job that succeeds once the returned file exists."""
        gate = Path(self.agent.dir, job_id)
        self.agent.run_job(batch(job_id, f"until [ -e {gate} ]; do sleep 0.05; done"))
        self.agent.wait_running(job_id, 1)
        return gate

    def assert_skipped(self, job_id: str, reason: str) -> None:
        wait_for(f"{job_id} to end", lambda: self.agent.get(f"/v1/job/{job_id}")["Status"] == "dead")
        self.assertIn(f"The job is skipped: {reason}.", self.agent.cli("job", "status", job_id).stdout)
        self.assertEqual(self.agent.allocs(job_id), [])

    def test_a_job_waits_and_says_why(self) -> None:
        gate = self.start_gated("prepare")
        path = self.agent.job_file(JOB_FILE % ("train", 'dependency "prepare" {}'))
        reason = 'waiting for job "prepare" to succeed'
        plan = self.agent.cli("job", "plan", "-verbose", path, ok=False)
        self.assertIn(reason, plan.stdout + plan.stderr)
        self.assertIn("+ Dependency {", plan.stdout)
        self.assertIn(reason, self.agent.cli("job", "run", path).stdout)
        self.assertIn(reason, self.agent.cli("queue").stdout)
        self.assertRegex(self.agent.cli("job", "status", "train").stdout, r"(?s)= pending.*prepare +success +waiting")
        self.agent.cli("job", "eval", "train")
        self.assertEqual(self.agent.allocs("train"), [])
        gate.touch()
        self.agent.wait_status("train", "complete")
        self.assertRegex(self.agent.cli("job", "status", "train").stdout, r"prepare +success +met +succeeded")

    def test_a_skipped_job_can_be_resubmitted(self) -> None:
        for spec in (batch("build", "false"), batch("ship", build="success"), batch("alert", ship="failure")):
            self.agent.run_job(spec)
        self.assert_skipped("ship", 'job "build" had to succeed, but failed')
        self.agent.wait_status("alert", "complete")
        self.agent.run_job(batch("build"))
        wait_for("the second run", lambda: "complete" in [one["ClientStatus"] for one in self.agent.allocs("build")])
        self.assert_skipped("ship", 'job "build" had to succeed, but failed')
        self.agent.run_job(batch("ship", build="success"))
        self.agent.wait_status("ship", "complete")

    def test_reaching_the_time_limit_is_a_failure(self) -> None:
        self.agent.run_job(job("slow", [task()], "batch", MaxRunDuration=100_000_000))
        self.agent.run_job(batch("late", slow="success"))
        self.assert_skipped("late", 'job "slow" had to succeed, but failed')

    def test_stopping_or_purging_is_a_failure(self) -> None:
        for name, query in (("stopped", ""), ("purged", "?purge=true")):
            self.start_gated(name)
            for after in ("success", "any"):
                self.agent.run_job(batch(f"{after}-{name}", **{name: after}))
            self.agent.delete(f"/v1/job/{name}{query}")
            self.assert_skipped(f"success-{name}", f'job "{name}" had to succeed, but was stopped')
            self.agent.wait_status(f"any-{name}", "complete")

    def test_children_inherit_dependencies_and_can_be_awaited(self) -> None:
        gate = self.start_gated("download")
        self.agent.run_job(batch("convert", download="success") | {"ParameterizedJob": {}})
        self.agent.run_job(batch("yearly", download="success") | {"Periodic": {"Specs": ["@yearly"]}})
        child = self.agent.put("/v1/job/convert/dispatch", {})["DispatchedJobID"]
        self.agent.run_job(job("everywhere", [task(args=("0",))], "sysbatch") | {"Dependencies": [{"JobID": child}]})
        self.agent.run_job(batch("last", everywhere="success"))
        self.assertEqual(self.agent.get(f"/v1/job/{child}/summary")["Dependencies"][0]["Status"], "waiting")
        gate.touch()
        self.agent.wait_status("last", "complete")
        self.agent.delete("/v1/job/download?purge=true")
        launch = self.agent.put("/v1/job/yearly/periodic/force")["EvalID"]
        self.agent.wait_status(self.agent.get(f"/v1/evaluation/{launch}")["JobID"], "complete")

    def test_refusals(self) -> None:
        self.addCleanup(self.start_gated("a").touch)
        self.addCleanup(self.start_gated("busy").touch)
        self.agent.put("/v1/namespace/other", {"Name": "other"})
        for spec in (batch("b", a="any"), batch("c", b="any"), job("web", [task()], count=0),
                     batch("template") | {"ParameterizedJob": {}}):
            self.agent.run_job(spec)
        for spec, message in ((batch("a", c="any"), "cycle: a -> c -> b -> a"),
                              (batch("x", x="any"), "cannot depend on itself"),
                              (batch("x", unknown="any"), "does not exist"),
                              (batch("x", a="any") | {"Namespace": "other"}, 'does not exist in namespace "other"'),
                              (batch("x", web="any"), "name a batch or sysbatch job"),
                              (batch("x", template="any"), "name one of its child jobs"),
                              (batch("x", a="ok"), "expected success, failure or any"),
                              (batch("x", a="any") | {"Type": "system"}, "a system job cannot have dependencies"),
                              (batch("x") | {"Dependencies": [{"JobID": "a"}] * 2}, "listed twice"),
                              (batch("busy", a="any"), "already running")):
            for path in ("/v1/jobs", f"/v1/job/{spec['ID']}/plan"):
                with self.subTest(message, path=path), self.assertRaisesRegex(ApiError, message):
                    self.agent.put(path, {"Job": spec})

    def test_the_simulator_submits_dependencies_first(self) -> None:
        (jobs := Path(self.agent.dir, "jobs")).mkdir()
        (jobs / "a.hcl").write_text(JOB_FILE % ("second", 'dependency "first" {}'))
        (jobs / "b.hcl").write_text(JOB_FILE % ("first", ""))
        output = self.agent.cli("sim", "-nodes", "1", "-for", "15m", "-jobs", str(jobs)).stdout
        self.assertRegex(output, r"second +batch +1 +0 +1 +10m")


if __name__ == "__main__":
    unittest.main(verbosity=2)
