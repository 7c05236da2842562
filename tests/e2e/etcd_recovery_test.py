#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The etcd engine with stopped servers, a small quota, and an etcd that was rolled back."""
import contextlib
import json
import unittest
from pathlib import Path

from drover import DEADLINE, ApiError, wait_for
from etcd_server import Etcd
from servers import Server, agree, wait_voters

LARGE = "x" * 60_000


def write(server: Server, value: str) -> object:
    return server.put("/v1/var/v", {"Items": {"value": value}})


def read(server: Server) -> str:
    """Returns the variable's value from the server's local state, as soon as a stale read succeeds."""
    return str(wait_for("the variable is readable", lambda: server.get("/v1/var/v?stale"))["Items"]["value"])


class EtcdRecovery(unittest.TestCase):
    def start(self, count: int = 1, quota_mb: int = 0) -> list[Server]:
        stack = self.enterContext(contextlib.ExitStack())
        self.etcd = stack.enter_context(Etcd(quota_mb=quota_mb))
        servers = [Server(f"s{number}", more=self.etcd.log_block()) for number in range(count)]
        for server in servers:
            stack.push(server)
            server.start(ready=False)
        write(agree(servers), "first")
        return servers

    def test_rotation_waits_for_stopped_servers(self) -> None:
        servers = self.start(3)
        leader = agree(servers)
        stopped, gone = (server for server in servers if server is not leader)
        wait_voters(servers, 3)
        ids = {peer["Address"]: peer["ID"] for peer in leader.get("/v1/operator/raft/configuration")["Servers"]}
        for server in (stopped, gone):
            wait_for("the log names the server",
                     lambda: server.rpc_address in self.etcd.control("get", "--prefix", "/drover/global/log/"))
            self.assertEqual(read(server), "first")
            server.stop()
        wait_voters([leader], 1)
        refused = leader.cli("operator", "root", "keyring", "rotate", "-full", ok=False)
        self.assertEqual(refused.returncode, 1)
        for server in (stopped, gone):
            self.assertIn(ids[server.rpc_address], refused.stderr)

        leader.cli("operator", "raft", "remove-peer", "-peer-id", ids[gone.rpc_address])
        stopped.start(ready=False)
        wait_voters([leader], 2)
        leader.cli("operator", "root", "keyring", "rotate", "-full")
        write(leader, "second")
        leader.kill9()
        self.assertEqual(read(agree([stopped])), "second")

    def test_a_small_state_fits_a_small_quota(self) -> None:
        [server] = self.start(quota_mb=32)
        for _ in range(600):
            write(server, LARGE)

    def test_the_leader_drops_its_log_after_etcd_was_full(self) -> None:
        [server] = self.start(quota_mb=3)  # etcd fills up before a snapshot is due
        for _ in range(10):  # create old revisions, so that the compaction below frees some space
            self.etcd.control("put", "other", LARGE)
        with self.assertRaisesRegex(ApiError, "space exceeded"):
            for _ in range(600):
                write(server, LARGE)
                # etcd compares its quota with the size of its database file. Defragmenting brings that size up to date.
                self.etcd.control("defrag")
        revision = json.loads(self.etcd.control("get", "x", "-w", "json"))["header"]["revision"]
        self.etcd.control("compact", "--physical", str(revision))
        self.etcd.control("defrag")
        self.etcd.control("alarm", "disarm")

        def size() -> int:
            self.etcd.control("defrag")
            return int(json.loads(self.etcd.control("endpoint", "status", "-w", "json"))[0]["Status"]["dbSize"])
        wait_for("the log and its history are gone", lambda: size() < 1 << 20)
        write(server, "last")

    def test_a_rollback_is_noticed(self) -> None:
        servers = self.start(2)
        running = agree(servers)
        [restarted] = (server for server in servers if server is not running)
        self.assertEqual(read(restarted), "first")
        self.etcd.control("snapshot", "save", f"{self.etcd.dir}/backup")
        for number in range(50):
            write(running, str(number))
        restarted.kill9()
        restarted.start(ready=False)
        self.assertEqual(read(restarted), "49")
        restarted.stop()

        self.etcd.restore(f"{self.etcd.dir}/backup")
        wait_for("the running server takes over the older state", lambda: read(running) == "first")
        self.assertIn("etcd was rolled back", running.log())
        restarted.start(ready=False)
        self.assertEqual(restarted.process.wait(DEADLINE), 1)
        self.assertIn("etcd was rolled back", restarted.log())
        Path(restarted.data_dir, "server/etcd-applied").unlink()
        running.stop()
        for server in servers:
            server.start(ready=False)
            self.assertEqual(read(server), "first")


if __name__ == "__main__":
    unittest.main(verbosity=2)
