# SPDX-License-Identifier: Apache-2.0
"""Node drains and scheduling eligibility."""
from scenario import Scenario, jobspec, table


class Nodes(Scenario):
    def test_drain_spares_system_jobs_and_eligibility_resumes_scheduling(self) -> None:
        self.submit(jobspec("web"))
        self.submit(jobspec("monitor", kind="system"))
        self.wait_deployment("web", 0)
        drained, system = self.wait_alloc("web"), self.wait_alloc("monitor")
        [node] = self.agent.get("/v1/nodes")

        self.cli("node", "drain", "-enable", "-ignore-system", "-detach", "-yes", "-m", "repair", node["ID"])
        self.assertEqual(self.wait_alloc("web", "complete"), drained)
        self.wait_equal(lambda: self.agent.get(f"/v1/node/{node['ID']}")["LastDrain"]["Status"], "complete")
        self.assert_has(self.agent.get(f"/v1/node/{node['ID']}")["LastDrain"], Meta={"message": "repair"})
        [row] = table(self.cli("node", "status"))
        self.assert_has(row, ID=node["ID"][:8], Drain="false", Eligibility="ineligible", Status="ready")
        self.assertEqual(self.running("web"), [])

        self.cli("node", "eligibility", "-enable", node["ID"])
        self.assertNotEqual(self.wait_alloc("web"), drained)
        self.assertEqual(self.running("monitor"), [system])
