# SPDX-License-Identifier: Apache-2.0
"""Tests which jobs are accepted, and what servers add to them. Related checks share an agent."""
import json

from drover import job, task
from scenario import Scenario, differs, fields, jobspec

SERVICES = """
constraint {
  attribute = "${meta.unplaced}"
  value     = "true"
}
network {
  port "http" {}
}
service {
  provider = "nomad"
  port     = "http"
  check {
    type     = "tcp"
    interval = "5s"
    timeout  = "1s"
  }
}
"""


class Registration(Scenario):
    acl = True

    def configure(self, config: str) -> str:
        return config + """
server { job_max_count = 0 }
vault {
  enabled = true
  address = "http://127.0.0.1:1"
  default_identity {
    aud = ["vault.io"]
    ttl = "1h"
  }
}
"""

    def test_job_registration(self) -> None:
        for check in (self.validation_reports_a_missing_id, self.job_names_its_submitter_and_scaling_policy,
                      self.copied_dispatch_does_not_run, self.server_defaults_are_not_changes,
                      self.deployment_keeps_its_priority, self.stagger_does_not_delay_an_update,
                      self.group_runs_without_a_main_task, self.dispatch_creates_a_periodic_job,
                      self.management_tokens_bypass_rejection):
            with self.subTest(check.__name__):
                check()

    def validation_reports_a_missing_id(self) -> None:
        result = self.agent.put("/v1/validate/job", {"Job": job("unnamed", [task()]) | {"ID": None}})
        self.assertIn("Missing job ID", " ".join(result["ValidationErrors"]))

    def job_names_its_submitter_and_scaling_policy(self) -> None:
        self.submit(jobspec("scaled", count=0, group="scaling { max = 3 }"))
        stored = self.agent.get("/v1/job/scaled")
        self.assertEqual(stored["NomadTokenID"], self.agent.get("/v1/acl/token/self")["AccessorID"])
        [policy] = self.agent.get("/v1/scaling/policies")
        self.assertEqual(stored["TaskGroups"][0]["Scaling"]["ID"], policy["ID"])

    def copied_dispatch_does_not_run(self) -> None:
        self.submit(jobspec("convert", kind="batch", count=0, job="parameterized {}"))
        child = self.agent.put("/v1/job/convert/dispatch", {"Payload": "YQ=="})["DispatchedJobID"]
        copy = self.agent.get(f"/v1/job/{child}") | {"ID": "convert/dispatch-copy"}
        self.cli("job", "run", "-json", "-", stdin=json.dumps({"Job": copy}), code=1, error="payload")
        self.assertEqual(self.agent.put("/v1/jobs", {"Job": copy | {"Payload": None}})["EvalID"], "")

    def server_defaults_are_not_changes(self) -> None:
        spec = jobspec("copied", group=SERVICES, task='vault {}\nservice { provider = "nomad" }')
        written = self.cli("job", "run", "-output", "-", stdin=spec)
        for audience, diff in (("vault.io", "None"), ("other", "Edited")):
            # Add what Nomad's servers add.
            copy = json.loads(written)
            [group] = copy["Job"]["TaskGroups"]
            group["Constraints"].append(
                {"LTarget": "${attr.nomad.version}", "Operand": "semver", "RTarget": ">= 1.4.0"})
            group["Tasks"][0]["Identities"] = [{"Name": "vault_default", "Audience": [audience], "TTL": 3600 * 10**9}]
            group["Tasks"][0]["Services"][0]["TaskName"] = "t"
            self.agent.put("/v1/jobs", copy)
            plan = self.agent.put("/v1/job/copied/plan", json.loads(written) | {"Diff": True})
            [changes] = plan["Diff"]["TaskGroups"]
            self.assertEqual((changes["Objects"], changes["Tasks"][0]["Type"]), (None, diff))

    def deployment_keeps_its_priority(self) -> None:
        self.cli("job", "run", "-detach", "-eval-priority=80", "-", stdin=jobspec("urgent", job="priority = 13"))
        self.wait_deployment("urgent", 0)
        evaluations = self.agent.get("/v1/job/urgent/evaluations")
        self.assertEqual({(one["TriggeredBy"], one["Priority"]) for one in evaluations},
                         {("job-register", 80), ("deployment-watcher", 80)})

    def stagger_does_not_delay_an_update(self) -> None:
        for version in (0, 1):
            self.submit(jobspec("paced", count=2, group='update { stagger = "1h" }', task=f"env {{ V = {version} }}"))
            self.wait_deployment("paced", version)

    def group_runs_without_a_main_task(self) -> None:
        hooks = ("prestart", "poststart", "poststop")
        tasks = [task(hook, command="/bin/true", Lifecycle={"Hook": hook}, LogConfig={"MaxFiles": 1})
                 for hook in hooks]
        self.agent.run_job(job("hooks", tasks, "batch"))
        states = self.agent.get(f"/v1/allocation/{self.wait_alloc('hooks', 'complete')}")["TaskStates"]
        events = sorted((event["Time"], name) for name in hooks for event in states[name]["Events"]
                        if event["Type"] in ("Started", "Terminated"))
        self.assertEqual([name for _, name in events][:2], ["prestart", "prestart"])
        self.assertEqual({name for _, name in events}, set(hooks))

    def dispatch_creates_a_periodic_job(self) -> None:
        self.cli("var", "put", "nomad/jobs/report", "a=b")
        self.submit(jobspec("report", "echo $NOMAD_META_team $NOMAD_TOKEN; exec sleep 3600", kind="batch", job="""
periodic {
  crons            = ["* * * * * * *"]
  prohibit_overlap = true
}
parameterized { meta_required = ["team"] }""", task="identity { env = true }"))
        self.assertEqual(self.agent.status("PUT", "/v1/job/report/periodic/force"), 500)
        [child] = fields(self.cli("job", "dispatch", "-meta=team=red", "-idempotency-token=once", "report")).values()

        def children(parent: str) -> list[str]:
            return [one["ID"] for one in self.agent.get("/v1/jobs") if one["ParentID"] == parent]

        self.wait_equal(lambda: bool(children(child)), True)
        alloc = self.wait_alloc(children(child)[0])
        log = f"/v1/client/fs/logs/{alloc}?task=t&type=stdout&plain=true"
        self.wait_equal(lambda: self.agent.get(log).split()[:1], [b"red"])
        identity = self.agent.get(log).split()[1].decode()
        # Nomad 1.11 issues the identity for the dispatched job, whose random ID no variable path can anticipate.
        self.assertEqual(self.agent.status("GET", "/v1/var/nomad/jobs/report", token=identity),
                         differs(nomad=403, drover=200))
        self.assertEqual(children("report"), [child])
        self.agent.put(f"/v1/job/{child}/periodic/force")

    def management_tokens_bypass_rejection(self) -> None:
        spec = job("frozen", [task()], "batch", count=0) | {"ParameterizedJob": {}}
        self.agent.run_job(spec)
        self.cli("acl", "policy", "apply", "write", "-", stdin='namespace "default" { policy = "write" }')
        token = self.agent.put("/v1/acl/token", {"Type": "client", "Policies": ["write"]})["SecretID"]
        self.cli("operator", "scheduler", "set-config", "-reject-job-registration=true")
        for path, body in (("", {"Job": spec | {"Priority": 60}}), ("/revert", {"JobID": "frozen", "JobVersion": 0}),
                           ("/dispatch", {}), ("/scale", {"Target": {"Group": "g"}, "Count": 1})):
            self.assertEqual([self.agent.status("PUT", f"/v1/job/frozen{path}", body, token=secret)
                              for secret in (token, None)], [403, 200], path)
