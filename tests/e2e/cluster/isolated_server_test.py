#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A server that is cut off from the other servers reports it, and its clients move to another one."""
import contextlib
import os
import unittest
from pathlib import Path

from drover import Agent, job, task, wait_for
from network import Network, partitioned
from require import require
from servers import Server, agree, health, wait_voters


class IsolatedServer(unittest.TestCase):
    def check_client_moves(self, from_leader: bool) -> None:
        *hosts, client_host = Network(4).hosts
        with contextlib.ExitStack() as stack:
            servers = [stack.push(Server(name, host)) for name, host in zip("abc", hosts)]
            for server in servers:
                server.expect(3, servers)
                server.start(ready=False)
            wait_voters(servers, 3)
            leader = agree(servers)
            isolated = next(server for server in servers if (server is leader) == from_leader)
            others = [server for server in servers if server is not isolated]
            client = stack.enter_context(Agent(server=False, servers=[isolated.rpc_address], host=client_host))
            leader.put("/v1/var/nomad/jobs", {"Items": {"value": "before"}})
            leader.run_job(job("reader", [task(Templates=[{
                "EmbeddedTmpl": '{{ with nomadVar "nomad/jobs" }}{{ .value }}{{ end }}',
                "DestPath": "local/value", "ChangeMode": "noop"}])]))
            rendered = Path(client.alloc_dir(leader.wait_running("reader", 1)[0]["ID"]), "t/local/value")
            pids = client.wait_processes("^/bin/sleep 3600", 1)
            wait_for("the job is replicated", lambda: isolated.knows("reader"))

            with partitioned({isolated.host}, {server.host for server in others}):
                leader = agree(others)
                leader.put("/v1/var/nomad/jobs", {"Items": {"value": "after"}})
                leader.run_job(job("late", [task(args=["3601"])]))
                leader.wait_running("late", 1)
                wait_for("the template is rendered again", lambda: rendered.read_text() == "after")
                wait_for("the server is unhealthy", lambda: health(isolated, "server") == (500, "No cluster leader"))
                self.assertTrue(isolated.knows("reader"), "stale reads still work")
                wait_for("the client is healthy", lambda: health(client, "client") == (200, "ok"))
            wait_for("the server is healthy again", lambda: health(isolated, "server") == (200, "ok"))
            self.assertEqual(client.find_processes("^/bin/sleep 3600"), pids)

    def test_a_client_leaves_an_isolated_follower(self) -> None:
        self.check_client_moves(from_leader=False)

    def test_a_client_leaves_an_isolated_leader(self) -> None:
        self.check_client_moves(from_leader=True)


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
