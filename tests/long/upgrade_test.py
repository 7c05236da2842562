# SPDX-License-Identifier: Apache-2.0
"""upgrade_test.py OLD_BINARY: runs the procedures of docs/operating/upgrades.md, starting from a released binary.
The cases under load accept any release with Raft; the others need drover 0.1.0. releases.py starts this test."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import shutil
import signal
import sys
import threading
import unittest
from pathlib import Path
from typing import Iterator

from drover import DROVER, Agent, ApiError, job, task, wait_for
from etcd_server import Etcd
from secure_cluster import ManualCluster, SecureAgent, SecureServer, secure_cluster


@contextlib.contextmanager
def write_load(cluster: ManualCluster) -> Iterator[list[str]]:
    """Writes variables through all servers in turn. Yields the growing list of acknowledged paths."""
    acknowledged: list[str] = []
    stop = threading.Event()

    def write() -> None:
        for number, server in enumerate(itertools.cycle(cluster.servers)):
            if stop.wait(0.01):
                return
            with contextlib.suppress(ApiError, OSError, http.client.HTTPException):  # the server may be restarting
                server.put(f"/v1/var/load/{number}", {"Items": {"path": f"load/{number}"}})
                acknowledged.append(f"load/{number}")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield acknowledged
        finally:
            stop.set()
            writer.result()


def level_in_use(server: SecureServer) -> int:
    return int(server.get("/v1/agent/members")["Members"][0]["Tags"].get("feature_level_in_use", 1))


def restart(cluster: ManualCluster, agent: SecureAgent, program: str) -> None:
    if agent.process.poll() is None:
        agent.stop(signal.SIGTERM)
    agent.launch(program)
    wait_for("the agent is healthy", lambda: agent.get("/v1/agent/health"))
    if 'engine = "etcd"' in Path(agent.config).read_text():
        wait_for("three peers", lambda: len(cluster.leader().get("/v1/operator/raft/configuration")["Servers"]) == 3)
        return
    wait_for("the servers are healthy", lambda: cluster.leader().get("/v1/operator/autopilot/health")["Healthy"])


class Upgrade(unittest.TestCase):
    old = ""

    def cluster(self, engine: str) -> ManualCluster:
        config = ""
        if engine == "etcd":
            config = f'log {{\n  engine = "etcd"\n  endpoints = {json.dumps(self.enterContext(Etcd()).endpoints)}\n}}'
        return self.enterContext(secure_cluster(self.old, config))

    def upgrade_under_load(self, cluster: ManualCluster) -> None:
        a, b, c = cluster.servers
        with write_load(cluster) as acknowledged:
            # The third step downgrades server a again, which is supported until the last server is upgraded.
            steps: list[tuple[SecureAgent, str]] = [(a, DROVER), (b, DROVER), (a, self.old), (a, DROVER), (c, DROVER),
                                                    (cluster.client, DROVER)]
            for agent, program in steps:
                restart(cluster, agent, program)
                target = len(acknowledged) + 50
                wait_for("writes continue", lambda: len(acknowledged) > target)
                cluster.assert_intact()
        for server in cluster.servers:
            wait_for("the feature level rises", lambda: level_in_use(server) > 1)
        leader = cluster.leader()
        for path in acknowledged:
            self.assertEqual(leader.get(f"/v1/var/{path}")["Items"], {"path": path})
        version = leader.cli("version").stdout.split()[1].removeprefix("v")
        wait_for("all servers show the version", lambda: leader.cli("server", "members").stdout.count(version) == 3)
        wait_for("the node shows it", lambda: f"= {version}" in cluster.client.cli("node", "status", "-self").stdout)

    def test_under_load_with_raft(self) -> None:
        self.upgrade_under_load(self.cluster("raft"))

    def test_under_load_with_etcd(self) -> None:
        self.upgrade_under_load(self.cluster("etcd"))

    def test_an_exec_task_is_recovered_and_keeps_its_files(self) -> None:
        agent = Agent()
        agent.program = self.old
        self.enterContext(agent)
        files = ("local/conf/x", "secrets/x", "../alloc/x")
        # The task gets an identity in its environment, because that makes drover 0.1.0 store the container runtime's
        # files in the task's private/ directory.
        agent.run_job(job("app", [task(driver="exec", Identity={"Env": True}, KillSignal="SIGKILL", Templates=[
            {"EmbeddedTmpl": "text", "DestPath": path, "Perms": "0600"} for path in files])]))
        alloc = agent.wait_running("app", 1)[0]["ID"]
        pids = agent.wait_processes("^/bin/sleep 3600", 1)
        old_plugin = f"^{Path(self.old).parents[1]}/.*drover-driver-exec"
        self.assertTrue(agent.find_processes(old_plugin))

        def capabilities_after_using_files() -> str:
            script = f"cd /; for f in {' '.join(files)}; do cat $f; echo >> $f; done; grep CapEff /proc/1/status"
            done = agent.cli("alloc", "exec", "-i=false", alloc, "/bin/sh", "-ec", script, ok=False)
            return str(done.stdout.split()[-1]) if done.returncode == 0 else ""

        before = capabilities_after_using_files()
        agent.stop()
        agent.program = DROVER
        agent.start()
        wait_for("the plugin is replaced", lambda: not agent.find_processes(old_plugin))
        self.assertEqual(wait_for("the task is recovered", capabilities_after_using_files), before)
        self.assertEqual(agent.find_processes("^/bin/sleep 3600"), pids)

        agent.cli("alloc", "restart", alloc)
        wait_for("only net_bind_service is left", lambda: capabilities_after_using_files() == "0000000000000400")
        agent.delete("/v1/job/app?purge=true")
        agent.wait_nothing_left()

    def test_a_released_client_works_with_new_servers(self) -> None:
        cluster = self.cluster("raft")
        client = cluster.client
        node = "/v1/node/" + Path(client.data_dir, "client/client-id").read_text()

        def upgrade_servers(enforcement: str) -> None:
            for server in cluster.servers:
                server.add_config(f'server {{\n  client_introduction {{ enforcement = "{enforcement}" }}\n}}')
                restart(cluster, server, DROVER)
            wait_for("the feature level rises", lambda: level_in_use(cluster.leader()) > 1)

        def run_job_with_variable(name: str) -> None:
            leader = cluster.leader()
            leader.put(f"/v1/var/nomad/jobs/{name}", {"Items": {"value": name}})
            template = {"EmbeddedTmpl": '{{ with nomadVar "nomad/jobs/%s" }}{{ .value }}{{ end }}' % name,
                        "DestPath": "local/value"}
            leader.run_job(job(name, [task(Templates=[template])]))
            alloc = leader.wait_running(name, 1)[0]["ID"]
            self.assertEqual(Path(client.alloc_dir(alloc), "t/local/value").read_text(), name)

        upgrade_servers("strict")
        restart(cluster, client, self.old)
        cluster.assert_intact()
        run_job_with_variable("known")

        # After a purge, the old client registers as a new node. It cannot present an introduction token, so the servers
        # admit it only without strict enforcement.
        cluster.leader().put(node + "/purge")
        wait_for("the refusal", lambda: "no introduction token" in client.log())
        upgrade_servers("warn")
        run_job_with_variable("new")
        restart(cluster, client, DROVER)
        self.assertEqual(client.get("/v1/client/identity")["Claims"]["nomad_node_pool"], "default")

    def upgrade_without_one_server(self, cluster: ManualCluster) -> SecureServer:
        """Upgrades two servers, removes the third, and returns the removed one. Until its removal, that server keeps
        the cluster at the old feature level, even while it is stopped."""
        a, b, c = cluster.servers
        for server in (a, b):
            restart(cluster, server, DROVER)
        c.stop(signal.SIGTERM)
        wait_for("gossip notices", lambda: " failed " in cluster.leader().cli("server", "members").stdout)
        # Restart the leader, so that the next leader has to discover the stopped server without having seen it stop.
        restarted = cluster.leader()
        seen = {server: len(server.log()) for server in (a, b)}
        restarted.stop(signal.SIGTERM)
        restarted.launch()
        wait_for("the leader names the old server", lambda: any(
            "upgraded or removed" in line and "c.global" in line
            for server, start in seen.items() for line in server.log()[start:].splitlines()))
        self.assertEqual(level_in_use(cluster.leader()), 1)
        cluster.leader().cli("server", "force-leave", "c.global")
        wait_for("the feature level rises", lambda: level_in_use(cluster.leader()) > 1)
        return c

    def test_an_old_server_is_refused_with_raft(self) -> None:
        cluster = self.cluster("raft")
        old = self.upgrade_without_one_server(cluster)
        leader = cluster.leader()
        shutil.rmtree(old.data_dir)
        old.launch()
        wait_for("the reason", lambda: "c.global is refused: it supports feature level 1" in leader.log())
        self.assertEqual(len(leader.get("/v1/operator/raft/configuration")["Servers"]), 2)
        restart(cluster, old, DROVER)
        cluster.assert_intact()

    def test_an_old_server_is_refused_with_etcd(self) -> None:
        cluster = self.cluster("etcd")
        old = self.upgrade_without_one_server(cluster)
        old.launch()
        wait_for("the old server exits", lambda: old.process.poll())
        self.assertIn("use a newer drover", old.log())
        restart(cluster, old, DROVER)
        cluster.assert_intact()


if __name__ == "__main__":
    Upgrade.old = sys.argv.pop(1)
    unittest.main()
