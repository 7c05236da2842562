#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of docs/operating/recovery.md with ACLs, TLS, variables and a running task."""
import json
import os
import re
import shutil
import unittest
from pathlib import Path

from drover import wait_for
from ports import free_ports
from require import require
from secure_cluster import VARIABLE, SecureServer, secure_cluster
from servers import health, wait_voters

STALE_READ = f"/v1/var/{VARIABLE}?stale"


def state_dir(server: SecureServer) -> Path:
    return Path(server.data_dir, "server")


def copy_state(server: SecureServer) -> None:
    shutil.copytree(state_dir(server), f"{server.dir}/copy")


def restore_state(server: SecureServer) -> None:
    shutil.rmtree(state_dir(server))
    shutil.copytree(f"{server.dir}/copy", state_dir(server))


def flip_byte(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def wait_logged(server: SecureServer, text: str) -> None:
    wait_for(f"{server.name} logs {text!r}", lambda: text in server.log())


class Repair(unittest.TestCase):
    def start(self, server_config: str = "") -> None:
        self.cluster = self.enterContext(secure_cluster(server_config=server_config))
        self.cluster.leader().cli("operator", "autopilot", "set-config", "-server-stabilization-time=100ms")

    def voter_ids(self) -> dict[str, str]:
        """Returns the address of each Raft voter, by server ID."""
        peers = self.cluster.leader().get("/v1/operator/raft/configuration")["Servers"]
        return {peer["ID"]: peer["Address"] for peer in peers if peer["Voter"]}

    def id_of(self, server: SecureServer) -> str:
        return next(key for key, address in self.voter_ids().items() if address == server.rpc_address)

    def write(self, count: int) -> None:
        for _ in range(count):
            self.cluster.write_variable(self.cluster.value + "+")
        for server in self.cluster.running_servers():
            self.wait_current(server)

    def wait_current(self, server: SecureServer) -> None:
        wait_for("the latest value", lambda: server.get(STALE_READ)["Items"]["value"] == self.cluster.value)

    def assert_refuses_to_start(self, server: SecureServer, reason: str) -> None:
        server.launch()
        self.assertEqual(wait_for("the server exits", server.process.poll), 1)
        self.assertRegex(server.log(), f"{reason}.*recovery.md")

    def assert_can_lead(self, server: SecureServer) -> None:
        def leads() -> bool:
            server.cli("operator", "raft", "transfer-leadership", "-peer-id", self.id_of(server), ok=False)
            return self.cluster.leader() is server
        wait_for("three healthy voters", lambda: server.get("/v1/operator/autopilot/health")["FailureTolerance"] == 1)
        wait_for(f"{server.name} leads", leads)
        self.cluster.assert_intact()

    def replace(self, server: SecureServer) -> None:
        old = self.id_of(server)
        state_dir(server).rename(f"{server.dir}/aside")
        server.launch()
        wait_for("the replacement votes", lambda: len(ids := self.voter_ids()) == 3 and old not in ids)
        self.assert_can_lead(server)

    def write_peers_file(self, server: SecureServer) -> None:
        info = server.cli("operator", "raft", "info", server.data_dir).stdout
        own = re.findall(r"[0-9a-f-]{36}", info)[0]
        (state_dir(server) / "peers.json").write_text(json.dumps([{"id": own, "address": server.rpc_address}]))

    def test_failed_servers_are_removed(self) -> None:
        self.start()
        for command in ("force-leave", "remove-peer"):
            failed = self.cluster.followers()[0]
            failed.kill9()
            leader = self.cluster.leader()
            wait_for("gossip notices", lambda: "failed" in leader.cli("server", "members").stdout)
            if command == "force-leave":
                leader.cli("server", "force-leave", f"{failed.name}.global")
            else:
                leader.cli("operator", "raft", "remove-peer", "-peer-id", self.id_of(failed))
            wait_voters(list(self.cluster.running_servers()), 2)
            self.cluster.assert_intact()
            shutil.rmtree(failed.data_dir)
            failed.launch()
            wait_voters(list(self.cluster.servers), 3)

    def test_server_without_its_log_is_refused_and_replaced(self) -> None:
        self.start("raft_snapshot_threshold = 5")
        server = self.cluster.followers()[0]
        wait_for("a snapshot", (state_dir(server) / "snapshot").exists)
        server.stop()
        os.truncate(state_dir(server) / "raft.db", 0)
        self.assert_refuses_to_start(server, "raft.db is missing or empty")
        self.replace(server)

    def test_last_server_continues_from_a_damaged_wal_only_when_told(self) -> None:
        self.start()
        survivor = self.cluster.followers()[0]
        self.write(1)
        survivor.stop()  # A clean stop checkpoints the WAL, so corrupting the WAL later affects only the writes below.
        survivor.launch()
        for index in range(20):
            self.cluster.leader().put(f"/v1/var/late/{index}", {"Items": {"key": "value"}})
        wait_for("the last write", lambda: survivor.get("/v1/var/late/19?stale"))
        for server in self.cluster.servers:
            server.kill9()
        flip_byte(state_dir(survivor) / "raft.db-wal")
        self.assert_refuses_to_start(survivor, "has lost acknowledged writes")
        (state_dir(survivor) / "raft.watermark").unlink()
        self.write_peers_file(survivor)
        survivor.launch()
        self.cluster.assert_intact()

    def test_restored_copy_recovers_before_it_votes_or_serves(self) -> None:
        self.start()
        restored = self.cluster.followers()[0]
        restored.stop()
        copy_state(restored)
        restored.launch()
        self.write(5)
        for server in self.cluster.servers:
            server.kill9()
        restore_state(restored)
        second, third = (server for server in self.cluster.servers if server is not restored)
        restored.launch()
        second.launch()
        wait_for("the API", lambda: restored.get("/v1/status/peers"))
        self.assertEqual(restored.status("GET", STALE_READ), 500)
        wait_logged(restored, "the log was copied or rolled back")
        wait_logged(second, "there is no leader, and a voter does not respond")
        self.assertEqual(second.leader(), "")
        third.launch()
        self.assert_can_lead(restored)

    def test_follower_rolled_back_in_place_catches_up(self) -> None:
        self.start()
        restored, other = self.cluster.followers()
        restored.stop()
        copy_state(restored)
        restored.launch()
        self.write(5)
        restored.stop()
        shutil.copytree(f"{restored.dir}/copy", state_dir(restored), dirs_exist_ok=True)
        restored.launch()
        self.wait_current(restored)
        # The successful read above does not prove recovery, since a recovering server forwards stale reads. Neither
        # does autopilot's health, which may predate the restart.
        wait_for("the server has recovered", lambda: health(restored, "server") == (200, "ok"))
        wait_for("three healthy voters", lambda: other.get("/v1/operator/autopilot/health")["FailureTolerance"] == 1)
        other.stop()
        self.cluster.assert_intact()

    def test_survivor_of_a_lost_majority_keeps_its_state(self) -> None:
        self.start()
        survivor, *lost = self.cluster.servers
        token = survivor.put("/v1/acl/token", {"Type": "management"})
        survivor.request("DELETE", f"/v1/acl/token/{token['AccessorID']}")
        self.write(5)
        for server in lost:
            server.kill9()
            shutil.rmtree(server.data_dir)
        for stop in (survivor.kill9, survivor.stop):
            stop()
            survivor.launch()
            wait_for("the API", lambda: survivor.get("/v1/status/peers"))
            self.assertEqual(survivor.get(STALE_READ)["Items"]["value"], self.cluster.value)
            self.assertEqual(survivor.status("GET", STALE_READ, token=token["SecretID"]), 403)
        self.assertIn(lost[0].rpc_address, survivor.cli("operator", "raft", "list-peers", "-stale").stdout)
        survivor.stop()
        self.write_peers_file(survivor)
        survivor.launch()
        self.cluster.assert_intact()
        for server in lost:
            server.launch()
        self.assert_can_lead(lost[0])

    def test_all_servers_move_to_new_disks_and_addresses(self) -> None:
        self.start()
        for agent in self.cluster.agents:
            agent.stop()
        for server in self.cluster.servers:
            copy_state(server)
            restore_state(server)
            old, (server.rpc,) = server.rpc, free_ports(1)
            server.rpc_address = f"{server.ip}:{server.rpc}"
            for config in (Path(server.config), Path(self.cluster.client.config)):
                config.write_text(re.sub(rf"(rpc  = |:){old}\b", rf"\g<1>{server.rpc}", config.read_text()))
        for agent in self.cluster.agents:
            agent.launch()
        self.cluster.assert_intact()
        self.assertCountEqual(self.voter_ids().values(), [server.rpc_address for server in self.cluster.servers])


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
