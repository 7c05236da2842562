# SPDX-License-Identifier: Apache-2.0
"""Extending a backfilled job into another job's reservation needs operator write access."""
import unittest
from typing import Any

from drover import ApiError, job, task, wait_for
from token_agent import TokenAgent

HOUR = 3600 * 10**9
SUBMIT = 'namespace "default" { policy = "write" }\n'


class LimitRaise(unittest.TestCase):
    def setUp(self) -> None:
        agent = self.agent = TokenAgent("acl { enabled = true }")
        self.addCleanup(agent.destroy)
        agent.start(ready=False)
        agent.token = wait_for("the ACL bootstrap", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        agent.wait_ready()
        self.cpu = agent.get("/v1/node/" + agent.get("/v1/nodes")[0]["ID"])["NodeResources"]["Cpu"]["CpuShares"]

    def token(self, name: str, rules: str) -> str:
        self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        return str(self.agent.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": [name]})["SecretID"])

    def request(self, name: str, percent: int, hours: int) -> Any:
        resources = {"CPU": self.cpu * percent // 100, "MemoryMB": 16}
        return {"Job": job(name, [task(Resources=resources)], "batch", MaxRunDuration=hours * HOUR)}

    def assert_refused(self, path: str, body: Any, token: str) -> None:
        with self.assertRaisesRegex(ApiError, "reserved for another job") as refusal:
            self.agent.put(path, body, token=token)
        self.assertEqual(refusal.exception.code, 403)

    def test_only_an_operator_may_delay_a_reservation(self) -> None:
        agent = self.agent
        member = self.token("member", SUBMIT)
        operator = self.token("operator", SUBMIT + 'operator { policy = "write" }')
        agent.put("/v1/jobs", self.request("holder", 40, 4))
        agent.put("/v1/jobs", self.request("backfilled", 20, 240), token=member)
        agent.wait_running("backfilled", 1)
        agent.put("/v1/jobs", self.request("backfilled", 20, 1), token=member)
        wait_for("the shorter limit", lambda: [one["JobVersion"] for one in agent.allocs("backfilled")] == [1])
        agent.wait_running("holder", 1)
        agent.put("/v1/jobs", self.request("wide", 90, 3))
        wait_for("a reservation", lambda: [one["ReservedNodes"] for one in agent.get("/v1/queue")["Jobs"]] == [1])
        self.assertRegex(agent.cli("queue").stdout, r"Reason +GPUs +Limit +Submitter\n.* capacity +0 +3h0m0s ")

        self.assert_refused("/v1/jobs", self.request("backfilled", 20, 5), member)
        self.assert_refused("/v1/job/backfilled/plan", self.request("backfilled", 20, 5), member)
        self.assert_refused("/v1/job/backfilled/revert", {"JobID": "backfilled", "JobVersion": 0}, member)
        agent.put("/v1/jobs", self.request("backfilled", 20, 3), token=member)
        agent.put("/v1/jobs", self.request("backfilled", 20, 5), token=operator)


if __name__ == "__main__":
    unittest.main(verbosity=2)
