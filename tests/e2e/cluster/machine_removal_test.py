# SPDX-License-Identifier: Apache-2.0
"""Removes servers and clients with `cluster machine remove`, and starts a copy of a server."""
import re
import signal
import subprocess
import unittest
from pathlib import Path

from drover import wait_for
from etcd_server import Etcd
from machine_agent import MachineAgent
from network import from_hosts
from recommended_cluster import RecommendedCluster


def machine_id(agent: MachineAgent) -> str:
    return Path(agent.data_dir, "client/client-id").read_text()


def members(server: MachineAgent) -> set[str]:
    return {member["Name"].split(".")[0] for member in server.get("/v1/agent/members")["Members"]}


def peers(server: MachineAgent) -> set[str]:
    return {peer["Node"].split(".")[0] for peer in server.get("/v1/operator/raft/configuration")["Servers"]}


def stored_keys(server: MachineAgent) -> set[str]:
    directory = Path(server.data_dir, "server")
    root_keys = {path.name.split(".")[0] for path in (directory / "keystore").iterdir()}
    return root_keys | set((directory / "gossip.keyring").read_text().split())


def rpc_connections(agent: MachineAgent) -> set[str]:
    """Returns the local addresses of the machine's established connections to RPC ports."""
    return set(re.findall(rf"(\S+) \w+:{agent.rpc:X} 01 ", agent.machine.ok("cat /proc/net/tcp /proc/net/tcp6")))


def rotate_keys(server: MachineAgent) -> None:
    server.cli("operator", "root", "keyring", "rotate", "-now")
    key = server.cli("operator", "gossip", "keyring", "generate").stdout.strip()
    server.cli("operator", "gossip", "keyring", "install", key)


class RemovalCase(unittest.TestCase):
    def remove(self, cluster: RecommendedCluster, server: MachineAgent, through: MachineAgent) -> None:
        through.cli("cluster", "machine", "remove", machine_id(server))
        cluster.servers.remove(server)

    def assert_excluded(self, cluster: RecommendedCluster, removed: MachineAgent) -> None:
        """Checks that the server gets no new key, and is neither a peer nor a member."""
        before, names = stored_keys(removed), {server.name for server in cluster.servers}
        rotate_keys(cluster.servers[0])
        for server in cluster.servers:
            wait_for("the others have the keys", lambda: len(stored_keys(server) - before) >= 2)
        self.assertEqual(stored_keys(removed), before)
        for server in cluster.servers:
            wait_for("only the others remain", lambda: members(server) == peers(server) == names)
        cluster.assert_intact()


class Running(RemovalCase):
    def test_the_leader_and_a_client(self) -> None:
        cluster = self.enterContext(RecommendedCluster(3, 1)).start()
        removed, client = cluster.leader(), cluster.clients[0]
        hanging, follower = cluster.followers()
        hanging.process.send_signal(signal.SIGSTOP)
        refusal = removed.cli("cluster", "machine", "remove", machine_id(follower), ok=False)
        hanging.process.send_signal(signal.SIGCONT)
        self.assertIn("remove the failed servers first", refusal.stderr)
        wait_for("all servers are healthy", lambda: removed.get("/v1/operator/autopilot/health")["Healthy"])

        connections = rpc_connections(removed)
        self.remove(cluster, removed, through=removed)
        self.assert_excluded(cluster, removed)
        wait_for("its connections are closed", lambda: not connections & rpc_connections(removed))

        removed.kill9()
        removed.clear_log()
        removed.launch()
        wait_for("the restarted server is refused", lambda: "was removed from the cluster" in removed.log())
        self.assertRegex(removed.cli("doctor", ok=False).stdout, "error +enrollment +this machine was removed")
        self.assert_excluded(cluster, removed)

        cluster.join_servers([removed])
        cluster.servers.append(removed)
        cluster.wait_healthy()

        connections = wait_for("the client is connected", lambda: rpc_connections(client))
        cluster.leader().cli("cluster", "machine", "remove", machine_id(client))
        wait_for("its connections are closed", lambda: not connections & rpc_connections(client))
        wait_for("the client is refused", lambda: "was removed" in client.cli("job", "status", ok=False).stderr)


class Stopped(RemovalCase):
    def test_a_stopped_server_stays_out_and_the_quorum_is_kept(self) -> None:
        cluster = self.enterContext(RecommendedCluster(3, 1)).start()
        leader, (stopped, follower) = cluster.leader(), cluster.followers()
        leader.cli("operator", "snapshot", "save", "before.snap")
        stopped.kill9()
        wait_for("the failure is noticed", lambda: "does not respond" in leader.cli("health", ok=False).stdout)
        self.assertIn("remove the failed servers first",
                      leader.cli("cluster", "machine", "remove", machine_id(follower), ok=False).stderr)
        self.remove(cluster, stopped, through=follower)
        leader.cli("operator", "snapshot", "restore", "before.snap")
        stopped.launch()
        wait_for("the server is refused", lambda: "was removed from the cluster" in stopped.log())
        self.assert_excluded(cluster, stopped)

        self.remove(cluster, leader, through=follower)
        self.assert_excluded(cluster, leader)
        self.assertIn("only server",
                      follower.cli("cluster", "machine", "remove", machine_id(follower), ok=False).stderr)

    def test_with_etcd(self) -> None:
        cluster = self.enterContext(RecommendedCluster(3, 1))
        cluster.start(from_hosts(self.enterContext(Etcd()).log_block()))
        leader, (dead, follower) = cluster.leader(), cluster.followers()
        self.assertIn("Status", leader.cli("cluster", "machine", "list").stdout)
        wait_for("all servers are recorded", lambda: all(
            one["ServerID"] for one in leader.get("/v1/cluster/machines") if one["Role"] == "server"))
        dead.kill9()
        wait_for("the list shows the failure", lambda: re.search(
            rf"{dead.name} +server +default +failed +{dead.rpc_address}",
            leader.cli("cluster", "machine", "list").stdout))
        wait_for("the blocked rotation is reported", lambda: re.search(
            f"Rotation fails.*{dead.name}.*cluster machine remove", leader.cli("health", ok=False).stdout))
        self.remove(cluster, dead, through=follower)
        self.assert_excluded(cluster, dead)
        self.assertNotIn("Rotation fails", leader.cli("health", ok=False).stdout)

        self.remove(cluster, leader, through=leader)
        self.assert_excluded(cluster, leader)
        dead.launch()
        for server in (leader, dead):
            wait_for("the removed server exits", lambda: not server.is_running())
            self.assertIn("was removed from the cluster", server.log())
        cluster.join_servers([dead])
        cluster.servers.append(dead)
        cluster.wait_healthy()


class Copied(unittest.TestCase):
    def test_a_copy_of_a_server_is_refused(self) -> None:
        cluster = self.enterContext(RecommendedCluster(3, 0))
        copy = cluster.servers.pop()
        cluster.form()
        first, original = cluster.servers
        original.process.send_signal(signal.SIGSTOP)
        subprocess.check_call(["cp", "-a", original.data_dir, copy.data_dir])
        subprocess.check_call(["cp", "-a", original.cluster_config, copy.cluster_config])
        original.process.send_signal(signal.SIGCONT)
        copy.cluster_config.write_text(original.cluster_config.read_text().replace(original.ip, copy.ip))
        copy.clear_log()
        copy.launch()
        wait_for("the copy has tried to join", lambda: re.search("joined other servers|is a copy", copy.log()))
        self.assertEqual(members(first), {first.name, original.name})
        copy.kill9()
        self.assertEqual(peers(first), {first.name, original.name})
        wait_for("the cluster is healthy", lambda: first.get("/v1/operator/autopilot/health")["Healthy"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
