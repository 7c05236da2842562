#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that servers close their connections to unreachable peers during a partition, so that recovery afterwards does
not wait for TCP's retransmission backoff."""
import os
import subprocess
import unittest

from drover import job, task, wait_for
from network import Network, partitioned
from require import require
from servers import Server, agree, wait_voters


def send_queues(server: Server, selector: str) -> list[int]:
    """Returns the unacknowledged bytes of each matching connection on the server's host."""
    output = subprocess.check_output([*server.host.enter, "ss", "-Htn", "state", "established", selector], text=True)
    return [int(line.split()[1]) for line in output.splitlines()]


class Keepalive(unittest.TestCase):
    def test_both_ends_close_partitioned_connections(self) -> None:
        servers = [Server(name, host) for name, host in zip("abc", Network(3).hosts)]
        for server in servers:
            self.addCleanup(server.destroy)
            server.expect(3, servers)
            server.start(ready=False)
        wait_voters(servers, 3)
        leader = agree(servers)
        outgoing = " or ".join(f"dst {server.rpc_address}" for server in servers)
        incoming = f"src {leader.rpc_address}"
        wait_for("connections", lambda: send_queues(leader, outgoing) and send_queues(leader, incoming))
        with partitioned(*({server.host} for server in servers)):
            wait_for("the leader steps down", lambda: not leader.leader())
            wait_for("no connection retransmits", lambda: not any(send_queues(leader, outgoing)), every=0.5)
            wait_for("accepted connections are closed", lambda: not send_queues(leader, incoming), every=0.5)
        wait_for("a write succeeds", lambda: leader.run_job(job("after", [task()])))


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
