# SPDX-License-Identifier: Apache-2.0
"""Tests admission policies on two federated servers: levels, ACLs, every way to change a job, and the examples."""
import json
import re
import unittest
from pathlib import Path
from typing import Any, Optional

from drover import ApiError, job, task, wait_for
from token_agent import TokenAgent

ROOT = Path(__file__).resolve().parents[2]
SECRET = "5b2f9d0e-2222-4000-8000-0123456789ab"
HOUR = 3600 * 10**9
WRITE = 'namespace "default" { policy = "write" }'


def rule(condition: str, more: str = "") -> str:
    return f'rule "r" {{\n  condition = {condition}\n  error_message = "not allowed"\n  {more}\n}}\n'


def container(image: str = "registry.example.com/app", **config: Any) -> Any:
    return task(driver="docker", Config={"image": image, **config})


def mesh_job(name: str, kind: str = "service", **sidecar: Any) -> Any:
    service = {"Name": "web", "PortLabel": "80", "Connect": {"SidecarService": {}, "SidecarTask": sidecar or None}}
    return job(name, [container()], kind, Networks=[{"Mode": "bridge"}], Services=[service])


class AdmissionPolicies(unittest.TestCase):
    agent: TokenAgent

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = TokenAgent('region = "west"\nacl { enabled = true }', client=False)
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start(ready=False)
        wait_for("the bootstrap", lambda: cls.agent.put("/v1/acl/bootstrap", {"BootstrapSecret": SECRET}))
        cls.agent.token = SECRET
        wait_for("the feature level", lambda: "raised the feature level" in cls.agent.log())

    def tearDown(self) -> None:
        for policy in self.agent.get("/v1/sentinel/policies"):
            self.agent.delete(f"/v1/sentinel/policy/{policy['Name']}")

    def apply(self, rules: str, level: str = "hard-mandatory", name: str = "p") -> None:
        self.agent.put(f"/v1/sentinel/policy/{name}", {"Name": name, "EnforcementLevel": level, "Policy": rules})

    def apply_example(self, name: str) -> None:
        self.apply((ROOT / "examples/admission" / name).read_text())

    def token(self, name: str, rules: str) -> str:
        """Returns a token that has the ACL policy through a role."""
        self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        role = self.agent.put("/v1/acl/role", {"Name": f"{name}-role", "Policies": [{"Name": name}]})
        token = {"Name": name, "Type": "client", "Roles": [{"ID": role["ID"]}]}
        return str(self.agent.put("/v1/acl/token", token)["SecretID"])

    def register(self, spec: Any, token: Optional[str] = None, **request: Any) -> str:
        return str(self.agent.put("/v1/jobs", {"Job": spec, **request}, token=token)["Warnings"])

    def assert_refused(self, spec: Any, message: str = "not allowed", **request: Any) -> None:
        with self.assertRaisesRegex(ApiError, message):
            self.register(spec, **request)

    def test_every_command_enforces_every_level(self) -> None:
        for level in ("advisory", "soft-mandatory", "hard-mandatory"):
            self.apply(rule("true"))
            spec = job(level, [task()], "batch") | {"ParameterizedJob": {}}
            for version in (spec, spec | {"Priority": 60}, spec | {"ID": f"stopped-{level}", "Stop": True}):
                self.register(version)
            for command in ("plan -json -", "run -json -", f"start stopped-{level}", f"revert {level} 0",
                            f"scale {level} 2", f"dispatch -detach {level}"):
                verb, *args = command.split()
                operation = "register" if verb in ("plan", "run", "start") else verb
                self.apply(rule(f'operation != "{operation}"'), level)
                variants: list[list[str]] = [[]] if level == "advisory" else [[], ["-policy-override"]]
                for flags in variants:
                    with self.subTest(level=level, verb=verb, flags=flags):
                        before = self.job_versions()
                        done = self.agent.cli("job", verb, *flags, *args, ok=False,
                                              stdin=json.dumps({"Job": spec | {"Priority": 70}}))
                        accepted = level == "advisory" or (level == "soft-mandatory" and bool(flags))
                        self.assertIn(f'{level} admission policy "p": rule "r": not allowed',
                                      done.stdout if accepted else done.stderr)
                        self.assertEqual(self.job_versions() != before, accepted and verb != "plan")
            self.agent.cli("job", "stop", level)

    def job_versions(self) -> dict[str, int]:
        return {one["ID"]: one["JobModifyIndex"] for one in self.agent.get("/v1/jobs")}

    def test_rules_see_the_job_as_it_will_be_stored(self) -> None:
        spec = job("stored", [task()], "batch") | {"ParameterizedJob": {"MetaOptional": ["size"]}}
        self.register(spec)
        scale = {"Target": {"Group": "g"}, "Count": 5}
        self.agent.put("/v1/job/stored/scale", scale)
        self.apply(rule('group.Count < 3 && try(job.Meta.size, "") != "huge"', 'each = "group"'))
        self.assert_refused(spec, PreserveCounts=True)
        self.register(spec)
        self.agent.put("/v1/job/stored/dispatch", {"Meta": {"size": "small"}})
        for path, body in (("scale", scale), ("dispatch", {"Meta": {"size": "huge"}}),
                           ("revert", {"JobID": "stored", "JobVersion": 1})):
            with self.assertRaisesRegex(ApiError, 'group "g": not allowed'):
                self.agent.put(f"/v1/job/stored/{path}", body)

    def test_old_versions_cannot_bypass_a_new_policy(self) -> None:
        self.register(job("cron", [task()], "batch") | {"Periodic": {"Specs": ["@yearly"]}})
        self.register(job("auto", [task()]))
        self.agent.put("/v1/job/auto/stable", {"JobID": "auto", "JobVersion": 0, "Stable": True})
        self.apply_example("no-raw-exec.hcl")
        with self.assertRaisesRegex(ApiError, "raw_exec is not allowed"):
            self.agent.put("/v1/job/cron/periodic/force")
        for version, driver in ((1, "docker"), (2, "raw_exec")):
            self.register(job("auto", [container(f"app:{version}")], Update={"AutoRevert": True}))
            [deployment] = wait_for("the deployment", lambda version=version: [
                one["ID"] for one in self.agent.get("/v1/job/auto/deployments") if one["JobVersion"] == version])
            self.agent.put(f"/v1/deployment/fail/{deployment}", {"DeploymentID": deployment})
            self.assertEqual(self.agent.get("/v1/job/auto")["TaskGroups"][0]["Tasks"][0]["Driver"], driver)
            self.apply(rule('submitter.Type == "management"'))

    def test_capabilities(self) -> None:
        self.apply(rule("false"), "soft-mandatory")
        spec = job("override", [task()])
        override = 'namespace "%s" { capabilities = ["submit-job", "sentinel-override"] }\n'
        developer = self.token("developer", override % "other" + WRITE)
        self.assert_refused(spec, "sentinel-override", token=developer, PolicyOverride=True)
        self.assertIn("overridden", self.register(spec, self.token("lead", override % "default"), PolicyOverride=True))

        path = "/v1/sentinel/policy/p"
        policy = self.agent.get(path)
        self.assertIn(rule("false"), self.agent.cli("admission", "info", "p").stdout)
        self.assertRegex(self.agent.cli("admission", "list").stdout, r"\np +soft-mandatory")
        requests = (("GET", "/v1/sentinel/policies", None), ("GET", path, None), ("PUT", path, policy),
                    ("DELETE", path, None), ("GET", path, None))
        for token, statuses in ((developer, [403] * 5),
                                (self.token("reader", 'sentinel { policy = "read" }'), [200, 200, 403, 403, 200]),
                                (self.token("author", 'sentinel { capabilities = ["sentinel-submit"] }'),
                                 [403, 403, 200, 403, 403]),
                                (self.token("writer", 'sentinel { policy = "write" }'), [200, 200, 200, 200, 404])):
            self.assertEqual([self.agent.status(method, target, body, token) for method, target, body in requests],
                             statuses)

    def test_the_manual_example_exempts_a_submitter(self) -> None:
        page = (ROOT / "docs/operating/admission-policies.md").read_text()
        self.apply(re.findall(r"```hcl\n(.*?)```", page, re.S)[0])
        spec = job("large", [task(Resources={"MemoryMB": 9000})])
        self.assert_refused(spec, 'group "g", task "t": 9000 MB exceeds')
        self.register(spec, self.token("platform", WRITE))

    def test_invalid_policies_are_refused(self) -> None:
        for rules, message in (("", "at least one rule"), ("main = rule { true }", "expected HCL rule blocks"),
                               (rule("true") * 2, "p:6,1.*Duplicate rule"), ('rule "r" {}', "condition"),
                               (rule("true", 'each = "node"'), 'found "node"'), (rule("can(task.User)"), "sets each"),
                               (rule('try(job.Priorty, 0) < 9'), 'p:2,.*"Priority"'), (rule("[]"), "bool"),
                               (rule('submitter.SecretID == ""'), "SecretID"), (rule("env.HOME"), "Unknown variable"),
                               (rule(f'fileexists("{self.agent.config}")'), "unknown function"),
                               (rule("true") + "#" * 40000, "at most 32768")):
            done = self.agent.cli("admission", "apply", "-level=advisory", "p", "-", stdin=rules, ok=False)
            self.assertRegex(done.stderr, f"400.*{message}")
        for change in ({"EnforcementLevel": "hard"}, {"Scope": "submit-host-volume"}, {"Name": "q"}):
            policy = {"Name": "p", "EnforcementLevel": "advisory", "Policy": rule("true")} | change
            self.assertEqual(self.agent.status("PUT", "/v1/sentinel/policy/p", policy), 400)

    def test_evaluation_fails_closed(self) -> None:
        spec = job("closed", [task()]) | {"Meta": {str(i): "" for i in range(1000)}}
        endless = "try([for a in job.Meta : [for b in job.Meta : [for c in job.Meta : 1]]] != [], true)"
        for rules in (rule('job.Meta.owner != ""'), rule("job.Periodic"), rule("job.Name"), rule(endless),
                      rule("true", "when = job.Periodic.Enabled")):
            self.apply(rules)
            self.assert_refused(spec, "cannot be evaluated")
        self.apply(rule("job.Priority == 50"))
        self.assert_refused(job("wide", [task(args=[""] * 300_000)]), "more than 500000 fields")
        self.apply(rule(endless), "advisory", name="a")
        self.assertIn("evaluation limit", self.register(spec))

    def test_no_raw_exec_example(self) -> None:
        self.apply_example("no-raw-exec.hcl")
        self.register(mesh_job("raw"))
        self.assert_refused(job("raw", [container(), task("init", Lifecycle={"Hook": "prestart", "Sidecar": True})]))
        self.assert_refused(mesh_job("raw", Driver="raw_exec", Config={"command": "envoy"}), "proxy-web.*raw_exec")

    def test_allowed_registries_example(self) -> None:
        self.apply_example("allowed-registries.hcl")
        self.register(job("image", [container("registry.example.com/app:${NOMAD_META_tag}"), task("plain")]))
        self.register(mesh_job("image", Config={"image": "mirror.example.com:5000/envoy"}))
        for image in ("redis", "registry.example.com", "registry.example.com.other.test/app", "${NOMAD_META_image}",
                      "registry.example.com${SUFFIX}/app", "%{if false}registry.example.com/%{endif}app"):
            self.assert_refused(job("image", [container(image)]), "not from an allowed registry")
            self.assert_refused(mesh_job("image", Config={"image": image}), "not from an allowed registry")
        self.assert_refused(mesh_job("image"), "meta.connect.sidecar_image")
        self.assert_refused(job("image", [container(load="app.tar")]), "load is not allowed")

    def test_gpu_time_limit_example(self) -> None:
        self.apply_example("gpu-time-limit.hcl")
        self.register(job("gpu", [task(Resources={"Devices": [{"Name": "fpga"}]}), task("plain")], "batch"))
        cleanup = task("cleanup", Lifecycle={"Hook": "poststop"})
        for device in ({"Name": "gpu"}, {"Name": "nvidia/gpu/H100"},
                       {"Name": "fpga", "Otherwise": [{"Name": "amd/gpu"}]}):
            tasks = [task(Resources={"Devices": [device]})]
            self.register(job("gpu", tasks, "batch", MaxRunDuration=24 * HOUR))
            for spec in (job("gpu", tasks, "batch"), job("gpu", tasks, "batch", MaxRunDuration=25 * HOUR),
                         job("gpu", [*tasks, cleanup], "batch", MaxRunDuration=HOUR),
                         mesh_job("gpu", "batch", Resources={"Devices": [device]})):
                self.assert_refused(spec, "at most 24h")
        self.assert_refused(job("gpu", [container(runtime="${NOMAD_META_runtime}")], "batch"), "device block")

    def test_policies_replicate_and_survive_a_restart(self) -> None:
        east = TokenAgent(f"""
region = "east"
acl {{
  enabled           = true
  replication_token = "{SECRET}"
}}
server {{
  authoritative_region = "west"
  retry_join           = ["127.0.0.1:{self.agent.serf}"]
}}""", client=False)
        self.addCleanup(east.destroy)
        east.token = SECRET
        east.start(ready=False)
        wait_for("the token in the east", lambda: east.get("/v1/sentinel/policies") == [])
        spec = job("both", [task()], count=0)
        spec["Multiregion"] = {"Regions": [{"Name": "west", "Count": 1}, {"Name": "east", "Count": 5}]}

        def apply_in_east(level: str) -> None:
            east.cli("admission", "apply", "-level", level, "p", "-", stdin=rule("group.Count < 3", 'each = "group"'))
            self.assertEqual(self.agent.get("/v1/sentinel/policy/p")["EnforcementLevel"], level)
            wait_for("replication", lambda: east.get("/v1/sentinel/policy/p")["EnforcementLevel"] == level)

        apply_in_east("advisory")
        self.assertRegex(self.register(spec), '(?s)region "east".*not allowed')
        apply_in_east("hard-mandatory")
        self.assert_refused(spec, '(?s)region "east".*not allowed')
        self.agent.kill9()
        self.agent.start(ready=False)
        wait_for("the policy after the restart", lambda: self.agent.get("/v1/sentinel/policy/p"))
        self.agent.cli("admission", "delete", "p")
        wait_for("the deletion in the east", lambda: east.get("/v1/sentinel/policies") == [])


if __name__ == "__main__":
    unittest.main()
