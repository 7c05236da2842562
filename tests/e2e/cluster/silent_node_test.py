#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node dies just before an election. tests/sim/cluster/elections_test.cpp has the rules."""
import unittest

from drover import Agent, job, task, wait_for

HEARTBEATS = 'server {{\nmin_heartbeat_ttl = "1s"\nheartbeat_grace = "5s"\n{}\n}}'


class SilentNode(unittest.TestCase):
    def lose_node_and_leader(self, setting: str = "") -> tuple[Agent, list[Agent]]:
        """Returns the server, and the clients. The last of them is dead."""
        server = Agent(HEARTBEATS.format(setting), client=False)
        self.addCleanup(server.destroy)
        server.start(ready=False)
        clients = [self.enterContext(Agent(server=False, servers=[f"127.0.0.1:{server.rpc}"])) for _ in range(3)]
        server.run_job(job("web", [task()], kind="system", Services=[{"Name": "web", "Provider": "nomad"}]))
        wait_for("all instances", lambda: len(server.get("/v1/service/web")) == 3)
        clients[-1].kill9()
        server.kill9()
        server.start()
        return server, clients

    def test_it_goes_down_early_unless_the_wait_is_configured(self) -> None:
        configured, clients = self.lose_node_and_leader('failover_heartbeat_ttl = "5m"')
        default, _ = self.lose_node_and_leader()

        def statuses(server: Agent) -> list[str]:
            return sorted(node["Status"] for node in server.get("/v1/nodes"))
        wait_for("the node is down", lambda: statuses(default) == ["down", "ready", "ready"], seconds=120, every=0.5)
        wait_for("lookups omit the node", lambda: len(configured.get("/v1/service/web")) == 2)
        self.assertEqual(statuses(configured), ["ready"] * 3)
        self.assertIn("is silent", configured.cli("service", "info", "web").stderr)
        clients[-1].start()
        wait_for("lookups list it again", lambda: len(configured.get("/v1/service/web")) == 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
