#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Namespace quotas block and unblock placements. Also tests job statuses and node pool lists across namespaces."""
import json
import unittest
import urllib.parse
import urllib.request

from drover import Agent, ApiError, job, task, wait_for

NAMESPACE = """
name  = "team"
quota = "small"
capabilities { enabled_task_drivers = ["raw_exec"] }
"""
QUOTA = """
name = "small"
limit {
  region = "global"
  region_limit { memory = %d }
}
"""
JOB = """
job "%s" {
  namespace = "team"
  type      = "batch"
  group "g" {
    task "t" {
      driver = "%s"
      config {
        command = "/bin/sleep"
        args    = ["1000"]
      }
      resources {
        cpu    = 1
        memory = 20
      }
    }
  }
}
"""


class Namespaces(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def running(self, job: str) -> int:
        allocs = self.agent.get(f"/v1/job/{job}/allocations?namespace=team")
        return sum(one["ClientStatus"] == "running" for one in allocs)

    def test_a_job_waits_for_its_quota(self) -> None:
        cli = self.agent.cli
        cli("quota", "apply", "-", stdin=QUOTA % 30)
        cli("namespace", "apply", "-", stdin=NAMESPACE)
        first, second = (self.agent.job_file(JOB % (name, "raw_exec"), name) for name in ("first", "second"))
        refused = cli("job", "run", self.agent.job_file(JOB % ("third", "exec"), "third"), ok=False)
        self.assertIn('"exec" is not allowed in namespace "team"; allowed: raw_exec', refused.stderr)

        cli("job", "run", "-detach", first)
        wait_for("the first job", lambda: self.running("first") == 1)
        why = 'Quota limit hit "memory of quota small: 20 MB requested, 30 allowed, 20 used"'
        self.assertIn(why, cli("job", "plan", second, ok=False).stdout)
        followed = cli("job", "run", second, ok=False)
        self.assertEqual(followed.returncode, 2)
        self.assertIn(why, followed.stdout)
        self.assertIn('waiting for capacity in quota "small"',
                      cli("job", "status", "-namespace", "team", "second").stdout)
        self.assertIn("20 / 30", cli("namespace", "status", "team").stdout)

        self.agent.kill9()  # the blocked evaluation must survive a restart
        self.agent.start()
        cli("quota", "apply", "-", stdin=QUOTA % 40)
        wait_for("the second job", lambda: self.running("second") == 1)

        refused = cli("namespace", "delete", "team", ok=False)
        self.assertIn('namespace "team" has non-terminal jobs in regions: global', refused.stderr)
        for name in ("first", "second"):
            cli("job", "stop", "-detach", "-namespace", "team", name)
        wait_for("nothing is left", lambda: cli("namespace", "delete", "team", ok=False).returncode == 0)
        cli("quota", "delete", "small")


class Overviews(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('client { node_pool = "gpu" }')
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        self.agent.cli("namespace", "apply", "team")
        self.agent.run_job({**job("nightly", [task()], kind="batch"), "Namespace": "team", "NodePool": "gpu",
                            "ParameterizedJob": {}})
        self.agent.run_job(job("idle", [task()]))
        # Wait for the job's status to settle: a later change would raise its ModifyIndex and so reorder the job list.
        wait_for("the deployment of idle", lambda: self.agent.get("/v1/job/idle")["Status"] == "running")
        self.agent.run_job({**job("web", [task()], count=2, Update={"MaxParallel": 1}), "NodePool": "gpu"})
        self.agent.wait_running("web", 2)

    def ids(self, path: str, **query: str) -> list[str]:
        return [one["ID"] for one in self.agent.get(f"{path}?{urllib.parse.urlencode(query)}")]

    def pages(self, path: str) -> list[str]:
        found: list[str] = []
        token: str | None = ""
        while token is not None:
            url = f"{self.agent.address}{path}&per_page=1&next_token={token}"
            with urllib.request.urlopen(url, timeout=60) as answer:
                found += [one["ID"] for one in json.load(answer)]
                token = answer.headers["X-Nomad-NextToken"]
        return found

    def test_job_statuses_and_node_pool_lists(self) -> None:
        agent, statuses = self.agent, "/v1/jobs/statuses"
        node = agent.get("/v1/nodes")[0]["ID"]
        with self.subTest("statuses"):
            web, idle, nightly = agent.get(statuses + "?namespace=*")
            self.assertEqual((web["ID"], web["GroupCountSum"], web["ChildStatuses"]), ("web", 2, None))
            self.assertEqual([(one["Group"], one["ClientStatus"], one["NodeID"]) for one in web["Allocs"]],
                             [("g", "running", node)] * 2)
            self.assertEqual(web["LatestDeployment"]["ID"], agent.get("/v1/job/web/deployment")["ID"])
            self.assertEqual((idle["Allocs"], nightly["ChildStatuses"], nightly["LatestDeployment"]), (None, [], None))
            self.assertEqual(self.pages(statuses + "?namespace=*"), ["web", "idle", "nightly"])
            self.assertEqual(self.pages(statuses + "?namespace=*&reverse=true"), ["nightly", "idle", "web"])
            self.assertEqual(self.ids(statuses, filter='NodePool == "default"'), ["idle"])
            named = {"Jobs": [{"ID": "idle"}, {"ID": "nightly", "Namespace": "team"}, {"ID": "none"}]}
            self.assertEqual([one["ID"] for one in agent.request("POST", statuses, named)], ["idle", "nightly"])
        with self.subTest("pools"):
            self.assertEqual([self.ids(f"/v1/node/pool/{pool}/nodes") for pool in ("gpu", "all", "default", "none")],
                             [[node], [node], [], []])
            self.assertEqual(self.pages("/v1/node/pool/gpu/jobs?namespace=*"), ["web", "nightly"])
            self.assertEqual(self.ids("/v1/node/pool/gpu/jobs", filter='ID == "idle" or ID == "web"'), ["web"])
            self.assertIn(node[:8], agent.cli("node", "pool", "nodes", "g").stdout)
            self.assertIn("nightly", agent.cli("node", "pool", "jobs", "-namespace", "team", "gpu").stdout)
        with self.subTest("a node is evaluated"):
            made, = (agent.get(f"/v1/evaluation/{one}") for one in agent.put(f"/v1/node/{node}/evaluate")["EvalIDs"])
            self.assertEqual((made["JobID"], made["TriggeredBy"], made["NodeID"]), ("web", "node-update", node))
        with self.subTest("children"):
            child = agent.put("/v1/job/nightly/dispatch?namespace=team", {"JobID": "nightly"})["DispatchedJobID"]
            self.assertEqual([len(one["ChildStatuses"]) for one in agent.get(statuses + "?namespace=team")], [1])
            self.assertIn(child, self.ids(statuses, namespace="team", include_children="true"))
        wrong: list[tuple[str, str, object, int]] = [("POST", statuses, {"Jobs": []}, 400),
                                                     ("GET", statuses + "?next_token=x", None, 400),
                                                     ("PUT", f"/v1/node/{node[::-1]}/evaluate", None, 404)]
        for method, path, body, code in wrong:
            with self.assertRaises(ApiError) as refused:
                agent.request(method, path, body)
            self.assertEqual(refused.exception.code, code, path)


if __name__ == "__main__":
    unittest.main(verbosity=2)
