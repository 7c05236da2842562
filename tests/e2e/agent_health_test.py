#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""/v1/agent/health and autopilot report the real condition of clients and servers."""
import concurrent.futures
import contextlib
import os
import subprocess
import threading
import unittest
from pathlib import Path
from typing import Iterator

from drover import Agent, ApiError, wait_for
from require import require, require_program
from servers import Server, agree, health, wait_configured, wait_voters
from servers_in_etcd_test import cluster, use_etcd

OK = (200, "ok")
AUTOPILOT = "/v1/operator/autopilot"


@contextlib.contextmanager
def write_load(server: Server) -> Iterator[None]:
    """Writes a variable in the background during the `with` block, at most 100 times a second."""
    stop = threading.Event()

    def write() -> None:
        while not stop.wait(0.01):
            with contextlib.suppress(ApiError):  # a busy machine may cause an election, which fails the write
                server.put("/v1/var/load", {"Items": {"value": os.urandom(4).hex()}})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writer.result()


class AgentHealth(unittest.TestCase):
    def test_a_client_is_unhealthy_while_its_heartbeats_fail(self) -> None:
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a", more='min_heartbeat_ttl = "500ms"')).start(ready=False)
            client = stack.enter_context(Agent(server=False, servers=[server.rpc_address]))
            wait_for("healthy", lambda: health(client, "client") == OK)
            server.kill9()
            wait_for("unhealthy", lambda: health(client, "client")[0] == 500)
            self.assertIn(f"no server reachable (tried {server.rpc_address})", health(client, "client")[1])
            server.start(ready=False)
            wait_for("healthy again", lambda: health(client, "client") == OK)

    def test_a_server_is_unhealthy_while_its_disk_is_full(self) -> None:
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a"))
            os.mkdir(server.data_dir)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", server.data_dir], check=True)
            server.start(ready=False)
            wait_for("a write", lambda: server.put("/v1/var/first", {"Items": {"value": "1"}}))
            ballast = Path(server.data_dir, "ballast")
            with self.assertRaises(ApiError), ballast.open("wb", buffering=0) as file:
                for number in range(1000):
                    # Refill the disk before each write, because the server frees its reserved space.
                    with contextlib.suppress(OSError):
                        while file.write(bytes(1 << 16)):
                            pass
                    server.put(f"/v1/var/v{number}", {"Items": {"value": "x" * 60_000}})
            wait_for("unhealthy", lambda: health(server, "server") == (500, "the disk of the server's log is full"))
            ballast.unlink()
            wait_for("healthy without another request", lambda: health(server, "server") == OK)

    def test_a_new_server_gets_its_vote_under_write_load(self) -> None:
        with contextlib.ExitStack() as stack:
            leader, new = (stack.push(Server(name)) for name in "ab")
            leader.start(ready=False)
            wait_configured(leader)
            leader.cli("operator", "autopilot", "set-config", "-max-trailing-logs=5", "-last-contact-threshold=1m",
                       "-server-stabilization-time=2s")
            with write_load(leader):
                # Wait about three seconds (300 writes) before adding a server, because a newly elected leader would
                # promote it without checking its health.
                wait_for("300 writes", lambda: leader.get("/v1/var/load")["ModifyIndex"] > 300)
                new.expect(2, [leader])
                new.start(ready=False)
                wait_for("two healthy voters", lambda: len(leader.get(f"{AUTOPILOT}/health")["Voters"]) == 2)

    def test_servers_are_healthy_while_they_reach_etcd(self) -> None:
        require_program("etcd")
        with cluster() as (etcd, servers, _):
            for server in servers:
                use_etcd(etcd, server)
                server.start(ready=False)
            wait_voters(servers, 3)
            leader = agree(servers)
            wait_configured(leader)
            leader.cli("operator", "autopilot", "set-config", "-last-contact-threshold=1ns")
            wait_for("autopilot reports healthy", lambda: leader.get(f"{AUTOPILOT}/health")["Healthy"])
            etcd.kill9()
            wait_for("unhealthy", lambda: all(health(server, "server")[0] == 500 for server in servers))
            etcd.start()
            wait_for("healthy again", lambda: all(health(server, "server") == OK for server in servers))


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
