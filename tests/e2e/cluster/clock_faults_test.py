# SPDX-License-Identifier: Apache-2.0
"""Wrong clocks, and a leader that cannot be called, on the recommended cluster. The rules are tested in
tests/sim/cluster/clocks_test.cpp."""
import time
import unittest

from drover import job, task, wait_for
from machine_agent import MachineAgent
from recommended_cluster import SharedClusterTest
from servers import agree

HOUR = 3600
DAY = 24 * HOUR


class ClockFaults(SharedClusterTest):
    faults = True

    def wait_replaced(self, leader: MachineAgent) -> None:
        successor = agree([server for server in self.cluster.servers if server is not leader], but=leader.rpc_address)
        self.assertIn("stepping down", leader.log())
        wait_for("both servers log the change",
                 lambda: "is no longer the leader" in leader.log() and "is now the leader" in successor.log())

    def skewed(self) -> set[str]:
        problems = self.cluster.leader().get("/v1/problems")["Problems"]
        return {one["Subject"].removesuffix(".global") for one in problems if one["Kind"] == "clock-skew"}

    def test_wrong_clocks_are_reported_and_the_leader_steps_down(self) -> None:
        leader, (client, other) = self.cluster.leader(), self.cluster.clients
        self.cluster.faults[leader].set_clock(2 * HOUR)
        self.cluster.faults[client].set_clock(-630)
        self.wait_replaced(leader)
        wait_for("both clocks are reported", lambda: self.skewed() == {leader.name, client.name})
        self.assertRegex(other.cli("health", ok=False).stdout, r"clock is 10m\d+s behind the leader's")
        self.assertRegex(leader.cli("doctor", ok=False).stdout, r"warning +clock +\S+ ahead of the server at")
        self.assertRegex(client.cli("doctor", ok=False).stdout, r"warning +clock +\S+ behind the server at")
        self.cluster.assert_intact()
        for agent in (leader, client):
            self.cluster.faults[agent].set_clock(0)
        self.assertRegex(leader.cli("doctor", ok=False).stdout, r"ok +clock")

    def test_a_leader_to_which_all_certificates_seem_expired_steps_down(self) -> None:
        leader = self.cluster.leader()
        self.cluster.faults[leader].set_clock(30 * DAY)
        self.wait_replaced(leader)
        self.assertRegex(leader.cli("doctor", ok=False).stdout, r"error +clock +it is \S+ here")
        self.cluster.faults[leader].set_clock(0)
        self.cluster.wait_healthy()
        self.cluster.assert_intact()

    def test_a_client_far_ahead_keeps_its_tasks(self) -> None:
        client = self.cluster.clients[0]
        self.cluster.faults[client].set_clock(30 * DAY)
        wait_for("its clock is reported", lambda: client.name in self.skewed())
        self.assertRegex(client.cli("doctor", ok=False).stdout, r"warning +clock +\S+ ahead of the server at")
        self.cluster.assert_intact()

    def test_work_from_the_future_continues(self) -> None:
        def launches() -> list[int]:
            return [int(one["ID"].rsplit("-", 1)[1]) for one in leader.get("/v1/jobs?prefix=cron/")]
        leader = self.cluster.leader()
        for server in self.cluster.servers:
            self.cluster.faults[server].set_clock(HOUR // 2)
        periodic = {"Enabled": True, "Spec": "*/2 * * * * * *", "SpecType": "cron"}
        leader.run_job(job("cron", [task(args=["0"])], kind="batch") | {"Periodic": periodic})
        alloc, client = self.cluster.run_everywhere("signed", task(Identity={"File": True})).popitem()
        wait_for("a launch in the future", launches)
        for server in self.cluster.servers:
            self.cluster.faults[server].set_clock(0)
        wait_for("a launch in the present", lambda: min(launches()) <= time.time())
        leader.delete("/v1/job/cron")
        with open(f"{client.alloc_dir(alloc)}/t/secrets/nomad_token") as token:
            leader.cli("service", "list", token=token.read())


if __name__ == "__main__":
    unittest.main()
