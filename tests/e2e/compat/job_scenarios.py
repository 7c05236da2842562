# SPDX-License-Identifier: Apache-2.0
"""Validating, planning, running and stopping jobs."""
import json

from scenario import Scenario, fields, jobspec, table


class Jobs(Scenario):
    def test_run_status_stop_and_purge(self) -> None:
        self.cli("job", "run", "-", stdin=jobspec("web", count=2))
        self.wait_equal(lambda: self.running("web", "Name"), ["web.g[0]", "web.g[1]"])
        [row] = table(self.cli("job", "status"))
        for shown in (row, fields(self.cli("job", "status", "web"))):
            self.assert_has(shown, ID="web", Type="service", Priority="50", Status="running")
        self.assert_has(json.loads(self.cli("job", "inspect", "web"))["Job"], Version=0, Datacenters=["*"], Stop=False)

        self.cli("job", "stop", "-detach", "web")
        self.agent.wait_status("web", "complete", 2)
        self.assert_has(self.agent.get("/v1/job/web/summary")["Summary"]["g"], Running=0, Complete=2, Failed=0)
        self.wait_equal(lambda: fields(self.cli("job", "status", "web"))["Status"], "dead (stopped)")

        self.cli("job", "stop", "-detach", "-purge", "web")
        self.assertEqual(self.agent.status("GET", "/v1/job/web"), 404)
        self.cli("job", "status", "web", code=1, error='No job(s) with prefix or ID "web" found')

    def test_plan_and_check_index(self) -> None:
        first, second = jobspec("web"), jobspec("web", task='env { MODE = "new" }')
        self.assertIn('+ Task Group: "g" (1 create)', self.cli("job", "plan", "-", stdin=first, code=1))
        self.assertEqual(self.agent.get("/v1/jobs"), [])
        self.submit(first)
        self.wait_deployment("web", 0)
        self.cli("job", "plan", "-", stdin=first, code=0)

        index = self.agent.get("/v1/job/web")["JobModifyIndex"]
        plan = self.cli("job", "plan", "-", stdin=second, code=1)
        for line in ("(1 create/destroy update)", '+ Env[MODE]: "new"', f"Job Modify Index: {index}\n"):
            self.assertIn(line, plan)
        self.cli("job", "run", "-detach", f"-check-index={index - 1}", "-", stdin=second, code=1,
                 error="conflicting job modify index")
        self.assert_has(self.agent.get("/v1/job/web"), Version=0)
        self.cli("job", "run", "-detach", f"-check-index={index}", "-", stdin=second)
        self.assert_has(self.agent.get("/v1/job/web"), Version=1)

    def test_invalid_job_is_rejected(self) -> None:
        self.cli("job", "validate", "-", stdin=jobspec("web"))
        for spec in (jobspec("web", count=-1), jobspec("web", task="unknown = 1")):
            for command, code in (("validate", 1), ("plan", 255), ("run", 1)):
                self.cli("job", command, "-", stdin=spec, code=code)
        self.assertEqual(self.agent.get("/v1/jobs"), [])

    def test_job_that_does_not_fit_is_blocked(self) -> None:
        spec = jobspec("big", kind="batch", task="resources { memory = 900000 }")
        self.assertIn('Dimension "memory" exhausted on 1 nodes', self.cli("job", "run", "-", stdin=spec, code=2))
        self.assertCountEqual([evaluation["Status"] for evaluation in self.agent.get("/v1/job/big/evaluations")],
                              ["complete", "blocked"])
        self.assert_has(self.agent.get("/v1/job/big/summary")["Summary"]["g"], Queued=1, Starting=0)
