#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of docs/operating/recovery.md on the recommended cluster, whose jobs changed after its backup."""
import json
import os
import re
import shutil
import unittest
from pathlib import Path

from drover import job, task, wait_for
from etcd_server import Etcd
from machine_agent import MachineAgent
from network import from_hosts
from recommended_cluster import RecommendedCluster, SharedClusterTest
from rotations import SHORT_LIFETIME, retire_ca, rotate_gossip_key
from secure_cluster import JOB, VARIABLE
from servers import health, wait_voters

STALE_READ = f"/v1/var/{VARIABLE}?stale"
SAVED_TASK, UPDATED_TASK = "^/bin/sleep 3610", "^/bin/sleep 3611"


def state_dir(server: MachineAgent) -> Path:
    return Path(server.data_dir, "server")


def copy_state(server: MachineAgent) -> None:
    server.machine.ok("rm -rf copy")
    server.machine.ok(f"cp -a {state_dir(server)} copy")


def overwrite_state(server: MachineAgent) -> None:
    server.machine.ok(f"cp -aT copy {state_dir(server)}")


def restore_state(server: MachineAgent) -> None:
    shutil.rmtree(state_dir(server))
    overwrite_state(server)


def flip_byte(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def wait_logged(server: MachineAgent, text: str) -> None:
    wait_for(f"{server.name} logs {text!r}", lambda: text in server.log())


class RepairTest(unittest.TestCase):
    cluster: RecommendedCluster

    def snapshot(self, *args: str) -> str:
        return str(self.cluster.servers[0].cli("operator", "snapshot", *args, "-passphrase-file=passphrase",
                                               "backup.snap").stdout)

    def tasks(self, pattern: str) -> list[int]:
        return [pid for client in self.cluster.clients for pid in client.find_processes(pattern)]

    def back_up_and_change_jobs(self) -> None:
        """Saves a snapshot on the first server's machine, and then updates one job and stops another."""
        leader = self.cluster.leader()
        for name in ("updated", "stopped"):
            leader.run_job(job(name, [task(args=["3610"])]))
            leader.wait_running(name, 1)
        (self.cluster.servers[0].machine.root / "passphrase").write_text("correct horse battery staple")
        (self.cluster.servers[0].machine.root / "backup.snap").unlink(missing_ok=True)
        self.snapshot("save")
        leader.run_job(job("updated", [task(args=["3611"])]))
        leader.delete("/v1/job/stopped")
        self.updated = wait_for("the changes", lambda: not self.tasks(SAVED_TASK) and self.tasks(UPDATED_TASK))

    def assert_changes_kept(self) -> None:
        self.assertTrue(wait_for("the stopped job", lambda: self.cluster.leader().get("/v1/job/stopped"))["Stop"])
        self.assertEqual((self.tasks(SAVED_TASK), self.tasks(UPDATED_TASK)), ([], self.updated))

    def remove_machines(self, lost: list[MachineAgent]) -> None:
        leader = self.cluster.leader()
        for row in leader.cli("cluster", "machine", "list").stdout.splitlines():
            if any(server.name in row.split() for server in lost):
                leader.cli("cluster", "machine", "remove", row.split()[0])

    def voter_ids(self) -> dict[str, str]:
        """Returns the address of each Raft voter, by server ID."""
        peers = self.cluster.leader().get("/v1/operator/raft/configuration")["Servers"]
        return {peer["ID"]: peer["Address"] for peer in peers if peer["Voter"]}

    def id_of(self, server: MachineAgent) -> str:
        return next(key for key, address in self.voter_ids().items() if address == server.rpc_address)

    def write(self, count: int) -> None:
        for _ in range(count):
            self.cluster.write_variable(self.cluster.value + "+")
        for server in self.cluster.running_servers():
            self.wait_current(server)

    def wait_current(self, server: MachineAgent) -> None:
        wait_for("the latest value", lambda: server.get(STALE_READ)["Items"]["value"] == self.cluster.value)

    def assert_refuses_to_start(self, server: MachineAgent, reason: str) -> None:
        server.launch()
        self.assertEqual(wait_for("the server exits", server.process.poll), 1)
        self.assertRegex(server.log(), f"{reason}.*recovery.md")

    def assert_can_lead(self, server: MachineAgent) -> None:
        def leads() -> bool:
            server.cli("operator", "raft", "transfer-leadership", "-peer-id", self.id_of(server), ok=False)
            return self.cluster.leader() is server
        wait_for("three healthy voters", lambda: server.get("/v1/operator/autopilot/health")["FailureTolerance"] == 1)
        wait_for(f"{server.name} leads", leads)
        self.cluster.assert_intact()

    def replace(self, server: MachineAgent) -> None:
        old = self.id_of(server)
        state_dir(server).rename(f"{server.data_dir}/aside")
        server.launch()
        wait_for("the replacement votes", lambda: len(ids := self.voter_ids()) == 3 and old not in ids)
        self.assert_can_lead(server)

    def write_peers_file(self, server: MachineAgent) -> None:
        info = server.cli("operator", "raft", "info", server.data_dir).stdout
        own = re.findall(r"[0-9a-f-]{36}", info)[0]
        (state_dir(server) / "peers.json").write_text(json.dumps([{"id": own, "address": server.rpc_address}]))


class Repair(RepairTest, SharedClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.back_up_and_change_jobs()

    def tearDown(self) -> None:
        self.assert_changes_kept()

    def test_failed_servers_are_removed(self) -> None:
        for command in ("machine remove", "force-leave", "remove-peer"):
            failed = self.cluster.followers()[0]
            failed.kill9()
            leader = self.cluster.leader()
            wait_for("gossip notices", lambda: "failed" in leader.cli("server", "members").stdout)
            if command == "machine remove":
                self.remove_machines([failed])
            elif command == "force-leave":
                leader.cli("server", "force-leave", f"{failed.name}.global")
            else:
                leader.cli("operator", "raft", "remove-peer", "-peer-id", self.id_of(failed))
            wait_voters(list(self.cluster.running_servers()), 2)
            self.cluster.assert_intact()
            failed.erase()
            self.cluster.join_servers([failed])
            wait_voters(list(self.cluster.servers), 3)

    def test_restored_copy_recovers_before_it_votes_or_serves(self) -> None:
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
        restored, other = self.cluster.followers()
        restored.stop()
        copy_state(restored)
        restored.launch()
        self.write(5)
        restored.stop()
        overwrite_state(restored)
        restored.launch()
        self.wait_current(restored)
        # The successful read above does not prove recovery, since a recovering server forwards stale reads. Neither
        # does autopilot's health, which may predate the restart.
        wait_for("the server has recovered", lambda: health(restored, "server") == (200, "ok"))
        wait_for("three healthy voters", lambda: other.get("/v1/operator/autopilot/health")["FailureTolerance"] == 1)
        other.stop()
        self.cluster.assert_intact()

    def test_survivor_of_a_lost_majority_keeps_its_state(self) -> None:
        survivor, *lost = self.cluster.servers
        token = survivor.put("/v1/acl/token", {"Type": "management"})
        survivor.request("DELETE", f"/v1/acl/token/{token['AccessorID']}")
        self.write(5)
        for server in lost:
            server.erase()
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
        self.cluster.join_servers(lost)
        self.assert_can_lead(lost[0])

    def test_recovery_from_one_surviving_server(self) -> None:
        *lost, left = self.cluster.servers
        wait_for("the survivor has caught up", lambda: left.get(f"/v1/job/{JOB}?stale")["Status"] == "running")
        self.wait_current(left)
        rows = [line.split() for line in left.cli("operator", "raft", "list-peers").stdout.splitlines()]
        own = next(row[1] for row in rows if row[2] == left.rpc_address)
        for server in lost:
            server.erase()
        wait_for("there is no leader", lambda: not left.leader())
        self.assertEqual(len(left.cli("operator", "raft", "list-peers", "-stale").stdout.splitlines()), 4)
        refused = left.cli("operator", "raft", "info", left.data_dir, ok=False)
        self.assertIn("in use by another process", refused.stderr)
        left.stop()
        self.assertIn(own, left.cli("operator", "raft", "info", left.data_dir).stdout)
        self.assertIn(f'"ID":"{JOB}"', left.cli("operator", "raft", "state", left.data_dir).stdout)

        peers = state_dir(left) / "peers.json"
        peers.write_text(json.dumps([{"id": own, "address": left.rpc_address, "non_voter": False}]))
        left.launch()
        self.assertIs(self.cluster.leader(), left)
        self.assertFalse(peers.exists())
        self.assertTrue(peers.with_suffix(".json.used").exists())
        self.assertEqual(left.get(f"/v1/job/{JOB}")["Status"], "running")
        for client in self.cluster.run_everywhere("late", task(args=["3601"])).values():
            client.wait_processes("^/bin/sleep 3601", 1)
        self.cluster.assert_intact()

        self.remove_machines(lost)
        self.cluster.join_servers(lost)
        wait_voters(list(self.cluster.servers), 3)
        left.cli("operator", "raft", "transfer-leadership", "-peer-address", lost[0].rpc_address)
        self.assertIs(self.cluster.leader(), lost[0])
        self.assertTrue(lost[0].knows("late"))
        self.cluster.assert_intact()

    def test_all_servers_move_to_new_disks_and_addresses(self) -> None:
        for agent in self.cluster.agents:
            agent.stop()
        for number, server in enumerate(self.cluster.servers, 101):
            copy_state(server)
            restore_state(server)
            old = re.escape(server.ip)
            server.host.renumber(number)
            for agent in self.cluster.agents:  # updates `advertise`, `retry_join` and `servers`
                agent.cluster_config.write_text(re.sub(rf"{old}\b", server.ip, agent.cluster_config.read_text()))
        for server in reversed(self.cluster.servers):  # the first server, which has no `retry_join`, starts last
            server.launch()
            wait_for("the API", lambda: server.machine.get("/v1/status/peers"))
        self.cluster.leader()
        for client in self.cluster.clients:
            client.launch()
        self.cluster.assert_intact()
        self.assertCountEqual(self.voter_ids().values(), [server.rpc_address for server in self.cluster.servers])


class DamagedStorage(RepairTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster())

    def test_server_without_its_log_is_refused_and_replaced(self) -> None:
        self.cluster.start("raft_snapshot_threshold = 5")
        self.back_up_and_change_jobs()
        server = self.cluster.servers[0]  # its configuration has no `retry_join`, and soon an outdated gossip key
        rotate_gossip_key(server)
        wait_for("a snapshot", (state_dir(server) / "snapshot").exists)
        wait_for("the other servers' addresses",
                 lambda: len(Path(server.data_dir, "tls/servers").read_text().split()) > 1)
        server.stop()
        os.truncate(state_dir(server) / "raft.db", 0)
        self.assert_refuses_to_start(server, "raft.db is missing or empty")
        self.replace(server)
        self.assert_changes_kept()

    def test_last_server_continues_from_a_damaged_wal_only_when_told(self) -> None:
        self.cluster.start()
        self.back_up_and_change_jobs()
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
        self.assert_changes_kept()


class SingleServer(RepairTest):
    def test_copy_starts_once_told_that_it_is_alone(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(1, 1)).start()
        self.back_up_and_change_jobs()
        server, = self.cluster.servers
        server.stop()
        copy_state(server)
        restore_state(server)
        self.assert_refuses_to_start(server, "set server.bootstrap_expect = 1")
        config = server.cluster_config.read_text()
        server.cluster_config.write_text(config.replace("bootstrap_expect = 0", "bootstrap_expect = 1"))
        server.start()
        server.stop()
        server.cluster_config.write_text(config)
        server.start()
        self.cluster.assert_intact()
        self.assert_changes_kept()
        self.assertNotRegex(server.log(), "(?i)consul")


class TotalLossTest(RepairTest):
    def restore(self, token: str) -> None:
        """Follows the page from `cluster init` on."""
        cluster = self.cluster
        first = cluster.prepare_restore()
        self.snapshot("restore")
        cluster.use_token(token)
        printed = cluster.init()
        for server in cluster.servers[1:]:
            server.set_up(printed.join_server)
        for client in cluster.clients:
            client.set_up(printed.join_client)
        cluster.wait_healthy()
        wait_for("the jobs of the backup", lambda: len(self.tasks(SAVED_TASK)) == 2 and not self.tasks(UPDATED_TASK))
        wait_for("all nodes are back",
                 lambda: "No nodes are missing" in first.cli("operator", "snapshot", "status").stdout, every=0.5)
        self.assertEqual(len(first.get("/v1/cluster/machines")), len(cluster.agents))
        first.wait_running(JOB, len(cluster.clients))
        cluster.assert_intact()


class AllServersLost(TotalLossTest):
    def test_clients_follow_to_new_addresses_and_a_retired_ca(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(2, 1)).start('heartbeat_grace = "1h"', SHORT_LIFETIME)
        self.back_up_and_change_jobs()
        retire_ca(self.cluster)
        token = self.cluster.erase_servers()
        for number, server in enumerate(self.cluster.servers, 101):
            server.host.renumber(number)
        agent = self.cluster.clients[0].process.pid
        self.restore(token)
        self.assertEqual(self.cluster.clients[0].process.pid, agent)


class FormerServers(TotalLossTest):
    def test_a_former_server_gets_neither_into_the_cluster_nor_its_clients_back(self) -> None:
        cluster = self.cluster = self.enterContext(RecommendedCluster(2, 1)).start('heartbeat_grace = "1h"')
        (first, former), client, token = cluster.servers, cluster.clients[0], cluster.token
        self.back_up_and_change_jobs()
        former.kill9()
        first.erase()
        cluster.servers, cluster.agents = [first], [first, client]
        self.addCleanup(former.destroy)
        self.restore(token)
        join = cluster.init().join_server
        self.assertIn("move /var/lib/drover/server aside", former.machine.error(join))

        first.stop()
        client.stop()
        self.write_peers_file(former)
        former.start()
        client.add_config(f'client {{ servers = ["{former.rpc_address}"] }}')
        client.launch()
        wait_logged(client, "from before a restore")
        wait_logged(client, "cannot renew the certificate")
        self.assertEqual((len(self.tasks(SAVED_TASK)), self.tasks(UPDATED_TASK)), (2, []))

        first.start()
        former.stop()
        state_dir(former).rename(f"{former.data_dir}/aside")
        former.set_up(join)
        cluster.servers.append(former)
        cluster.wait_healthy()
        cluster.assert_intact()

    def test_join_moves_a_client_away_from_a_former_leader(self) -> None:
        cluster = self.cluster = self.enterContext(RecommendedCluster(2, 1))
        former, new = cluster.servers
        cluster.servers = [former]
        cluster.start('heartbeat_grace = "1h"')
        self.back_up_and_change_jobs()
        for name in ("passphrase", "backup.snap"):
            shutil.copy(former.machine.root / name, new.machine.root)
        cluster.servers, cluster.agents = [new], [new, *cluster.clients]
        self.addCleanup(former.destroy)
        self.restore(cluster.token)


class RareOutages(TotalLossTest):
    def test_keystore_copy_and_a_client_that_joined_after_the_snapshot(self) -> None:
        cluster = self.cluster = self.enterContext(RecommendedCluster(1, 2))
        late = cluster.clients.pop()
        cluster.start()
        server, = cluster.servers
        pinned = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": late.name}]
        server.run_job(job("late", [task(args=["3612"])], Constraints=pinned))
        server.machine.ok(f"cp -a {state_dir(server)}/keystore keys")
        server.cli("operator", "snapshot", "save", "keyless.snap")
        self.back_up_and_change_jobs()
        late.set_up(re.findall(r"drover cluster join .*", server.cli("cluster", "token", "create").stdout)[0])
        alloc, = server.wait_running("late", 1)
        pids = late.wait_processes("^/bin/sleep 3612", 1)

        token = cluster.erase_servers()
        cluster.prepare_restore()
        server.machine.ok(f"cp -aT keys {state_dir(server)}/keystore")
        server.cli("operator", "snapshot", "restore", "keyless.snap")
        cluster.use_token(token)
        late.set_up(cluster.init().join_client)
        self.assertEqual(server.wait_running("late", 1)[0]["ID"], alloc["ID"])
        self.assertEqual(late.find_processes("^/bin/sleep 3612"), pids)
        wait_for("the later job stops", lambda: not self.tasks(UPDATED_TASK))
        cluster.assert_intact()

    def test_machines_were_off_during_a_rotation(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(3, 1)).start('heartbeat_grace = "1h"', SHORT_LIFETIME)
        self.back_up_and_change_jobs()
        absent = [self.cluster.followers()[0], self.cluster.clients[0]]
        for agent in absent:
            agent.stop()
        retire_ca(self.cluster)
        self.cluster.leader().kill9()
        for agent in absent:
            agent.launch()
        self.cluster.assert_intact()
        self.assert_changes_kept()

    def test_all_servers_are_lost_but_etcd_is_intact(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(1, 1))
        self.cluster.start(from_hosts(self.enterContext(Etcd()).log_block()))
        self.back_up_and_change_jobs()
        token = self.cluster.erase_servers()
        server, = self.cluster.servers
        self.assertRegex(server.machine.error("drover cluster init"), "etcd already holds a cluster.*prefix")
        config = Path(server.config)
        config.write_text(config.read_text().replace("log {", 'log {\nprefix = "/restored"'))
        self.restore(token)

    def test_server_missed_more_rotations_than_the_ca_remembers(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(3, 1)).start('heartbeat_grace = "1h"', SHORT_LIFETIME)
        self.back_up_and_change_jobs()
        absent = self.cluster.followers()[0]
        absent.stop()
        for rotations in (7, 1):
            retire_ca(self.cluster, rotations)
        absent.launch()
        wait_logged(absent, "unknown authority")
        absent.stop()
        self.cluster.leader().kill9()
        survivor, = self.cluster.running_servers()
        Path(absent.data_dir, "tls/ca.pem").write_text(survivor.trust_bundle())
        absent.launch()
        self.cluster.assert_intact()
        self.assert_changes_kept()


if __name__ == "__main__":
    unittest.main(verbosity=2)
