# SPDX-License-Identifier: Apache-2.0
"""Certificate renewal on the recommended cluster, with wrong clocks, full disks and missed rotations."""
import json
import shutil
import signal
import time
import unittest

from drover import wait_for
from enrollment import new_machine
from etcd_server import Etcd
from machine_agent import MachineAgent
from network import from_hosts
from recommended_cluster import RecommendedCluster
from rotations import SHORT_LIFETIME, retire_ca, rotate_gossip_key, wait_until_expired

HOUR, MONTH = 3600, 30 * 86400
CA_COPY = "server/cluster-ca.bin"


def certificate(agent: MachineAgent) -> str:
    return (agent.machine.data / "tls/agent.pem").read_text()


def restart(agent: MachineAgent) -> None:
    agent.stop()
    agent.clear_log()
    agent.launch()


def renew(agent: MachineAgent) -> None:
    restart(agent)
    wait_for(f"{agent.name} renews", lambda: "renewed the certificate" in agent.log())


def wait_connected(agent: MachineAgent) -> None:
    wait_for(f"{agent.name} reaches the leader", lambda: agent.machine.get("/v1/jobs", agent.token), every=0.5)


def wait_gossip_key(servers: list[MachineAgent], key: str) -> None:
    for server in servers:
        wait_for(f"{server.name} sees only the new gossip key",
                 lambda: server.get("/v1/agent/keyring/list")["Keys"] == {key: len(servers)}, every=0.5)


class RenewalTest(unittest.TestCase):
    def start(self, servers: int, init_flags: str = "") -> RecommendedCluster:
        cluster = self.enterContext(RecommendedCluster(servers, 1, faults=True))
        return cluster.start('heartbeat_grace = "1h"', init_flags)


class Renewal(RenewalTest):
    def test_wrong_clocks_leave_a_client_connected(self) -> None:
        cluster = self.start(1)
        server, client = cluster.agents
        for agent, offset in ((server, 2 * HOUR), (server, -2 * HOUR), (client, MONTH), (client, -MONTH)):
            cluster.faults[agent].set_clock(offset)
            renew(server)
            renew(client)
            wait_connected(client)
            cluster.faults[agent].set_clock(0)

        good = certificate(client)
        cluster.faults[server].set_clock(-MONTH)
        restart(client)
        wait_for("the client rejects an expired certificate", lambda: "cannot renew the certificate" in client.log())
        self.assertEqual(certificate(client), good)
        cluster.faults[server].set_clock(0)
        wait_for("the client renews", lambda: certificate(client) != good)
        cluster.assert_intact()

    def test_a_server_that_missed_all_rotations_completes_a_majority(self) -> None:
        cluster = self.start(3, SHORT_LIFETIME)
        absent = cluster.followers()[0]
        wait_for("its copy of the CA", (absent.machine.data / CA_COPY).exists)
        absent.kill9()
        leader = cluster.leader()
        enrolled, removed, client = new_machine(), new_machine(), new_machine()
        for machine, role in ((enrolled, "server"), (removed, "server"), (client, "client")):
            token = leader.put("/v1/cluster/tokens", {"Role": role})["Token"]
            leader.put("/v1/cluster/enroll", {**machine, "Token": token})
        leader.delete(f"/v1/cluster/machine/{removed['NodeID']}")
        leader.cli("operator", "root", "keyring", "rotate", "-now")
        retire_ca(cluster)
        key = rotate_gossip_key(leader)

        cluster.leader().kill9()
        survivor, = cluster.running_servers()
        wait_for("there is no leader", lambda: not survivor.leader())
        # Its copy of the CA is outdated, as after a crash or a full disk during the rotation.
        shutil.copyfile(absent.machine.data / CA_COPY, survivor.machine.data / CA_COPY)
        trusted = survivor.trust_bundle()
        for _ in range(2):  # a renewal may be in progress
            before = certificate(survivor)
            wait_for("it renews its own certificate", lambda: certificate(survivor) != before)
            self.assertEqual(survivor.trust_bundle(), trusted)
        path = "/v1/cluster/enroll?leaderless=true"
        issued = wait_for("a certificate", lambda: survivor.put(path, enrolled))
        self.assertTrue(issued["Stale"])
        self.assertNotIn(key, json.dumps(issued))
        for machine in (removed, client, {**enrolled, "SecretID": client["SecretID"]}):
            self.assertEqual(wait_for("a refusal", lambda: survivor.status("PUT", path, machine)), 500)

        absent.launch()
        wait_gossip_key([survivor, absent], key)
        cluster.assert_intact()


class Outages(RenewalTest):
    def test_full_disks_outlast_the_certificates(self) -> None:
        cluster = self.start(1, SHORT_LIFETIME)
        for faults in cluster.faults.values():
            faults.fill_disk()
        for agent in cluster.agents:
            wait_until_expired(agent.machine)
            wait_for(f"health names the disk of {agent.name}", every=1, seconds=150, condition=lambda: any(
                (problem["Kind"], problem["Subject"].removesuffix(".global")) == ("disk-full", agent.name)
                for problem in cluster.servers[0].get("/v1/problems")["Problems"]))
        for agent in cluster.agents:
            agent.process.send_signal(signal.SIGHUP)
            wait_for(f"{agent.name} serves and calls with a valid certificate", lambda: agent.get("/v1/jobs?stale"))
        for agent, faults in cluster.faults.items():
            expired = certificate(agent)
            faults.free_disk()
            wait_for(f"{agent.name} stores its certificate", lambda: certificate(agent) != expired)
        cluster.assert_intact()

    def test_a_leader_with_an_invalid_certificate_marks_no_node_down(self) -> None:
        cluster = self.enterContext(RecommendedCluster(1, 1, faults=True))
        cluster.start('min_heartbeat_ttl = "1s"\nheartbeat_grace = "5s"\nfailover_heartbeat_ttl = "20s"')
        server, client = cluster.agents
        cluster.faults[server].set_clock(240 * MONTH)  # the CA has expired, so no certificate is valid
        client.kill9()
        overdue = time.monotonic() + 45  # the clock's step alone extends the TTL by failover_heartbeat_ttl
        wait_for("the heartbeat is overdue", lambda: time.monotonic() > overdue, seconds=60, every=1)
        self.assertNotIn("node TTL expired", server.log())
        cluster.faults[server].set_clock(0)
        client.launch()
        cluster.assert_intact()

    def test_servers_elect_a_leader_after_all_clocks_were_ahead(self) -> None:
        cluster = self.start(3)
        before = {agent: certificate(agent) for agent in cluster.agents}
        for faults in cluster.faults.values():
            faults.set_clock(5 * HOUR)
        wait_for("all agents renew", lambda: all(certificate(agent) != old for agent, old in before.items()))
        for faults in cluster.faults.values():
            faults.set_clock(0)
        for server in cluster.servers:
            restart(server)
        for agent in cluster.agents:
            wait_connected(agent)
        cluster.assert_intact()

    def test_an_expired_client_renews_at_a_configured_or_discovered_address(self) -> None:
        cluster = self.start(1, SHORT_LIFETIME)
        server, client = cluster.agents
        for number, setting in ((101, 'servers = ["%s"]'), (102, 'server_join { retry_join = ["exec=echo %s"] }')):
            client.stop()
            server.stop()
            old = server.ip
            server.host.renumber(number)
            server.cluster_config.write_text(server.cluster_config.read_text().replace(old, server.ip))
            server.launch()
            client.add_config(f"client {{\n{setting % server.ip}\n}}")
            wait_until_expired(client.machine)
            client.launch()
            wait_connected(client)
        cluster.assert_intact()

    def test_a_leader_that_missed_a_gossip_rotation_adopts_the_new_key(self) -> None:
        with RecommendedCluster(2, 1) as cluster, Etcd() as etcd:  # with etcd, the first server to start leads
            cluster.start(from_hosts(etcd.log_block()))
            current, absent = cluster.servers
            absent.stop()
            key = rotate_gossip_key(current)
            current.stop()
            absent.start()
            current.launch()
            wait_gossip_key(cluster.servers, key)


if __name__ == "__main__":
    unittest.main(verbosity=2)
