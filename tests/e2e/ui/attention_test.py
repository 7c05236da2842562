# SPDX-License-Identifier: Apache-2.0
"""Tests that the web UI and the CLI show a cluster's problems and their causes, as far as the token allows."""
import json
import re
import urllib.error
from typing import Any
from unittest import mock

from browser import END
from troubled_cluster import HOUR, NO_DEPLOYMENT, FakeGpus, crashing, gpu_job, unreachable
from ui_fixture import HTML, AclPageTest, Agent, client_of, job, main, node, start, task, wait_for

ACL = "acl {\n enabled = true\n}\n"
CLIENT = 'plugin "nvidia" {\n config {\n fingerprint_period = "1s"\n }\n}\n'
# A server that soon gives up on its nodes, and cannot create its backup directory.
NEGLECTED = """server {
  min_heartbeat_ttl = "1s"
  heartbeat_grace   = "1s"
  backup {
    directory = "/dev/null/backups"
    interval  = "1s"
  }
}"""
READER = 'namespace "*" { policy = "read" }\nnode { policy = "read" }\nplugin { policy = "read" }'
ODD = "<img/src=x><b>odd"  # a job ID cannot contain spaces
NODE = "<img src=x>gpu"
PROBLEMS = {("job-failed", ODD), ("job-degraded", "looping"), ("check-failing", "api"), ("run-failed", "report"),
            ("promotion-required", "web"), ("job-blocked", "finetune"), ("job-blocked", "<i>huge"),
            ("device-unhealthy", NODE)}


class Attention(AclPageTest):
    neglected: Any
    gpus: FakeGpus

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.neglected = Agent(NEGLECTED, client=False)
        cls.stack.callback(cls.neglected.destroy)
        lost = client_of(cls.neglected.start(ready=False), cls.stack, node("lost", "dc1", "r1"))
        cls.agent = start(cls.stack, ACL + 'server {\n min_heartbeat_ttl = "1s"\n}', client=False)
        cls.gpus = FakeGpus(cls.agent.dir)
        denied = 'options = { "driver.denylist" = "docker" }'
        client_of(cls.agent, cls.stack, ACL + CLIENT + node(NODE, "dc1", "r1", denied), env=cls.gpus.env)
        wait_for("a leader", lambda: cls.agent.get("/v1/status/leader"))
        cls.root = wait_for("the first token", lambda: cls.agent.put("/v1/acl/bootstrap"))["SecretID"]
        wait_for("the GPUs", lambda: cls.api("GET", "/v1/utilization?gpus=true")["GPUs"])
        wait_for("the other cluster's node", lambda: cls.neglected.get("/v1/nodes"))
        lost.kill9()
        cls.submit_jobs()
        cls.gpus.change("uuid=GPU-6 ", "uuid=GPU-6 xid=79 ")
        wait_for("all problems", lambda: cls.problems(cls.root) == PROBLEMS)
        wait_for("idle GPUs", lambda: "idle" in str(cls.api("GET", "/v1/utilization?gpus=true")))

    @classmethod
    def submit(cls, *specs: Any) -> None:
        for spec in specs:
            cls.api("PUT", f"/v1/jobs?namespace={spec.get('Namespace', 'default')}", {"Job": spec})

    @classmethod
    def submit_jobs(cls) -> None:
        def web(version: str) -> Any:
            return job("web", [task(Env={"VERSION": version})], Update={"Canary": 1, "MinHealthyTime": 10**7})

        for name, weight in (("vision", 3), ("speech", 1)):
            cls.api("PUT", "/v1/namespace", {"Name": name, "FairShareWeight": weight, "Isolation": "privileged"})
        slowly = {"Attempts": 1, "Delay": HOUR, "Interval": 2 * HOUR, "Mode": "delay"}
        cls.submit(web("1"), crashing(ODD, f"cannot open {HTML}"), unreachable("api", HTML),
                   crashing("looping", "bad flag", "service", RestartPolicy=slowly, **NO_DEPLOYMENT),
                   crashing("report", "no such table") | {"ParameterizedJob": {"MetaRequired": ["code"]}},
                   gpu_job("pretrain", "vision", "H200", 4), gpu_job("notebook", "speech", "L40S", 2))
        for code in "007":
            cls.api("PUT", "/v1/job/report/dispatch", {"Meta": {"code": code}})
        wait_for("pretrain", lambda: cls.api("GET", "/v1/job/pretrain/allocations?namespace=vision"))
        wait_for("web", lambda: (cls.api("GET", "/v1/job/web/deployment") or {}).get("Status") == "successful")
        cls.submit(web("2"), gpu_job("finetune", "speech", "H200", 2), gpu_job("<i>huge", "vision", "H200", 16))

    @classmethod
    def cli(cls, secret: str, *args: str) -> Any:
        return cls.agent.cli(*args, ok=False, env={"NOMAD_TOKEN": secret})

    @classmethod
    def problems(cls, secret: str) -> set[tuple[str, str]]:
        found = cls.api("GET", "/v1/problems?namespace=*", secret=secret)["Problems"]
        return {(problem["Kind"], problem["Subject"]) for problem in found}

    def setUp(self) -> None:
        self.use_token(self.root)

    def test_the_first_page_and_the_cli_agree(self) -> None:
        page, table = self.visit("/ui/"), self.cli(self.root, "health")
        self.assertEqual(table.returncode, 2)
        problems = json.loads(self.cli(self.root, "health", "-json").stdout)["Problems"]
        self.assertEqual([each["Severity"] for each in problems], ["critical"] * 4 + ["warning"] * 3 + ["info"])
        for problem in problems[:-1]:
            page.see(problem["Subject"], problem["Description"], within=".attention")
            self.assertIn(problem["Description"], table.stdout)
        self.assertNotIn("finetune", page.text(".attention"))
        page.see("Reserved 6", "Used 3.6", within="[aria-label=GPUs]")
        self.audit("overview")
        page.click("Awaiting promotion", ".attention .status")
        page.see("Promote")
        self.audit("job-canary")

    def test_the_cause_is_one_keystroke_away(self) -> None:
        page = self.visit("/ui/")
        page.press("Job failed", ".attention a")
        cause = ('Task "main" exited with code 3', f"cannot open {HTML}")
        page.see(*cause, "Exit code\n3", "Not Restarting", within=".diagnosis")
        page.see("failed", within=".head")
        for text in (*cause, "Health = failed"):
            self.assertIn(text, self.cli(self.root, "job", "status", ODD).stdout)
        self.audit("job-failed")
        page.click("", ".diagnosis a.mono")
        page.see("Task main failed", cause[1], within=".diagnosis")
        self.audit("allocation-failed")
        page.click("Full log")
        page.see(cause[1], within=".log")
        self.visit("/ui/jobs/looping").see("degraded", "restart 1 is pending", "bad flag")

    def test_failing_checks_show_on_the_job_the_allocation_and_the_services(self) -> None:
        page = self.visit("/ui/jobs/api")
        page.see("degraded", within=".head")
        page.see("critical", HTML, within="[aria-label=Services]")
        page.see("1 unhealthy", within=".group")
        page.see("checks failing", within="[aria-label=Allocations]")
        page.click("api.g[0]")
        page.see("used of 16 MiB reserved")
        page.see("critical", within="[aria-label=Services]")
        self.audit("allocation")
        self.visit("/ui/services").see("1 instance failing")
        self.audit("services")

    def test_runs_are_grouped_under_their_parent(self) -> None:
        page = self.visit("/ui/jobs")
        page.see("last run failed", "1 failed, 2 complete", "1 unhealthy", within="tbody")
        page.see("2 complete runs", "1 failed + 1 run", within=".chips")
        self.assertNotIn("dispatch-", page.text())
        page.press("3 runs")
        page.click("Job", "th button")
        page.until("the runs follow their parent in either order", lambda: re.search(
            r"^web\nreport\n(dispatch-\S+\n){3}pretrain", page.text("td:first-child")))
        self.audit("jobs")
        page.resize(390, 800)
        clipped = page.script("return [...document.querySelectorAll('td:nth-child(2) .status')].filter((e) => "
                              "e.getBoundingClientRect().right > innerWidth - 12 || "
                              "e.parentNode.scrollWidth > e.parentNode.clientWidth).length")
        page.resize(1280, 800)
        self.assertEqual(clipped, 0, "a health status is cut off on a phone")
        self.visit("/ui/jobs?health=failed").until("only the failed run is listed", lambda: page.count(".run") == 1)
        page.click("report")
        page.see("Last run:", "exited with code 7", "no such table", within=".diagnosis")
        self.audit("job-runs")

    def test_the_gpu_page(self) -> None:
        page = self.visit("/ui/gpus")
        for table, row in (("Queue", r"finetune\s+Capacity\s+1\s+in [23] h \d+ min\s+speech"),
                           ("Queue", "<i>huge.*Never fits"),
                           ("Shares", r"vision\s+4\s+3\.6\s+3\s"), ("Shares", r"speech\s+2\s+0\s+1\s"),
                           ("Idle GPUs", r"notebook.*2 GiB.*GPU-5")):
            page.until(row, lambda: re.search(row, page.text(f"table[aria-label='{table}']")))
        self.assertEqual([page.count(f".gpu-map .{each}") for each in ("allocated", "idle", "unhealthy")], [4, 2, 1])
        page.see("GPU-hours")
        self.audit("gpus")
        page.tab_to("", ".columns")
        page.type(END)
        page.until("the last column's values", lambda: re.search(r"vision: \S+ GPUs", page.text()))
        page.click("finetune")
        page.see("In the queue", "Expected start\nin ")
        self.audit("job-queued")

    def test_a_node_shows_reserved_and_used_resources_and_its_fault(self) -> None:
        page = self.visit("/ui/clients")
        page.see("86%\n52%", within="tbody")
        self.audit("nodes")
        page.click(NODE)
        page.see("Device unhealthy", "GPU-6", "79", within=".notice")
        page.until("measured memory", lambda: re.search(r"(?s)Reserved 32.*Used \d", page.text("[aria-label=Memory]")))
        page.see("90%", "Clear fault", within="[aria-label=Devices]")
        self.audit("node")
        self.visit("/ui/plugins").see("disabled", within="[aria-label=Plugins]")
        self.assertNotIn("failed", page.text(".status"))
        self.audit("plugins")

    def test_the_remaining_pages_are_accessible(self) -> None:
        for path in ("allocations", "evaluations", "services/api", "jobs/web/timeline", "jobs/web/versions",
                     "jobs/web/deployments", "jobs/web/definition"):
            self.visit(f"/ui/{path}").see("api" if "api" in path else "web")
            self.audit(path.replace("/", "-"))

    def test_a_read_only_token_is_offered_no_changes(self) -> None:
        self.use_token(self.token("reader", READER))
        alloc = self.api("GET", "/v1/job/api/allocations")[0]
        changes = {"Run a job", "Edit", "Stop", "Scale", "Promote", "Dispatch", "Revert", "Restart", "Terminal", "Logs",
                   "Files", "Full log", "Drain", "Mark ineligible", "Clear fault", "Agent log"}
        for path, text in (("", "Not checked with your token: servers"), ("jobs", "3 runs"), ("jobs/web", "Canaries"),
                           ("jobs/report", "Exit code\n7"), ("jobs/web/versions", "Version 0"), ("gpus", "notebook"),
                           (f"allocations/{alloc['ID']}", "critical"), (f"clients/{alloc['NodeID']}", "Launches"),
                           ("servers", "alive")):
            with self.subTest(path):
                page = self.visit(f"/ui/{path}")
                page.see(text)
                self.assertEqual(changes & set(page.text("main :is(a, button)").splitlines()), set())
                self.assertNotIn("may not read", page.text())

    def test_a_team_sees_only_its_own(self) -> None:
        secret = self.token("speech", 'namespace "speech" { policy = "read" }')
        self.assertEqual(self.problems(secret), {("job-blocked", "finetune")})
        self.assertEqual(self.cli(secret, "health").returncode, 0)
        used = self.api("GET", "/v1/utilization?namespace=*&gpus=true", secret=secret)
        self.assertEqual((used["Nodes"], sorted(gpu["ID"] for gpu in used["GPUs"])), ([], ["GPU-4", "GPU-5"]))
        self.use_token(secret)
        for path in ("", "gpus"):
            self.visit(f"/ui/{path}").see("finetune", "notebook")
            self.audit(f"team-{path or 'overview'}")
            self.assertNotRegex(self.browser.text(), "vision|may not read")
        operator = self.token("nodes", 'node { policy = "read" }\nnamespace "*" { capabilities = ["list-jobs"] }')
        for path in ("/v1/problems?namespace=vision", "/v1/utilization?namespace=vision&gpus=true"):
            with self.assertRaisesRegex(urllib.error.HTTPError, "403"):
                self.api("GET", path, secret=secret)
            self.assertNotIn("vision", str(self.api("GET", path, secret=operator)))
        self.assertNotIn("exited", str(self.api("GET", "/v1/jobs?health=true", secret=operator)))
        self.use_token(operator)
        for path in ("", "clients"):
            self.visit(f"/ui/{path}").see("Reserved amounts count only the namespaces")

    def test_with_a_lost_node_and_an_old_backup(self) -> None:
        with mock.patch.object(type(self), "agent", self.neglected):
            page = self.visit("/ui/")
        page.see("Node down", "Backup overdue", within=".attention")
        page.click("Node down", ".attention .status")
        page.see("sends no heartbeats", within=".notice")
        page.click("Overview", ".side a")
        page.see("Node down", within=".attention")
        self.neglected.put(f"/v1/node/{self.neglected.get('/v1/nodes')[0]['ID']}/purge")
        page.wait_gone("Node down")
        page.click("Backup overdue", ".attention .status")
        page.see("No scheduled backup has succeeded", "leader")
        self.audit("servers")


if __name__ == "__main__":
    main()
