# SPDX-License-Identifier: Apache-2.0
"""The cluster that the manual recommends: machines set up by `drover cluster init` and `join`, with TLS and ACLs."""
import contextlib
import re
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Optional

from drover import wait_for
from machine_agent import MachineAgent
from machine_faults import MachineFaults
from machines import Printed, require_machines
from network import Network
from secure_cluster import JOB, SecureCluster
from servers import health


class RecommendedCluster(SecureCluster[MachineAgent, MachineAgent]):
    """Creates empty machines, which a test can configure before it calls start() or form().

    The constructor moves the test into a new network. Start Vault, etcd and the like afterwards; the machines reach
    them at network.from_hosts(address). With `faults`, faults[agent] controls a machine's clock and disk."""

    def __init__(self, servers: int = 3, clients: int = 2, faults: bool = False) -> None:
        require_machines()
        names = [f"{role}-{number + 1}" for role, count in (("server", servers), ("client", clients))
                 for number in range(count)]
        self.network = Network(len(names))
        self.network.expose_loopback()
        agents = [MachineAgent(name, host) for name, host in zip(names, self.network.hosts)]
        super().__init__(agents[:servers], agents[servers:])
        self.faults = {agent: MachineFaults(agent.machine) for agent in agents if faults}

    def __enter__(self) -> "RecommendedCluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.destroy()

    def destroy(self) -> None:
        with contextlib.ExitStack() as stack:
            for agent in self.agents:
                stack.callback(agent.destroy)
                agent.print_problems(5)

    def start(self, server_config: str = "", init_flags: str = "") -> "RecommendedCluster":
        """Forms the cluster, and runs the job that assert_intact() checks. `server_config` goes into each `server`
        block."""
        for server in self.servers:
            server.add_config(f"server {{\n{server_config}\n}}")
        self.form(init_flags)
        self.start_task()
        return self

    def form(self, init_flags: str = "") -> None:
        """Runs `cluster init` on the first server, and the commands that it prints on the other machines."""
        printed = self.init(init_flags)
        self._set_up(self.servers[1:], printed.join_server)
        self._set_up(self.clients, printed.join_client)
        self.wait_healthy()

    def init(self, flags: str = "") -> Printed:
        """Runs or repeats `cluster init` on the first server, and uses the management token that it prints."""
        printed = Printed(self.servers[0].set_up(f"drover cluster init {flags}"))
        self.use_token(printed.token)
        return printed

    def join_servers(self, servers: list[MachineAgent]) -> None:
        """Adds erased servers with a new join token."""
        created = self.leader().cli("cluster", "token", "create", "-role=server", f"-uses={len(servers)}").stdout
        self._set_up(servers, re.findall(r"drover cluster join .*", created)[0])

    @staticmethod
    def _set_up(agents: list[MachineAgent], command: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(MachineAgent.set_up, agents, [command] * len(agents)))

    def wait_healthy(self) -> None:
        """Waits until all servers are healthy voters and all nodes are ready."""
        for server in self.servers:
            wait_for(f"{server.name} is healthy", lambda: health(server, "server") == (200, "ok"))
            wait_for(f"{server.name} knows all voters", lambda: [True] * len(self.servers) == [
                peer["Voter"] for peer in server.get("/v1/operator/raft/configuration?stale")["Servers"]])
        wait_for("all nodes are ready",
                 lambda: [node["Status"] for node in self.leader().get("/v1/nodes")] == ["ready"] * len(self.clients))

    def prepare_restore(self) -> MachineAgent:
        self.use_token("")
        self.init()
        return self.servers[0]

    def finish_restore(self, token: str) -> None:
        self.use_token(token)
        self._set_up(self.servers[1:], self.init().join_server)
        self.wait_healthy()


class SharedClusterTest(unittest.TestCase):
    """Runs all cases of a class on one cluster. A case may leave agents stopped and jobs running, but no machine
    erased. The case after a failure gets a new cluster."""
    faults = False  # see RecommendedCluster
    _shared: Optional[RecommendedCluster] = None

    def setUp(self) -> None:
        if self._shared:
            self.cluster = self._shared
            self._reset()
        else:
            self.cluster = type(self)._shared = RecommendedCluster(faults=self.faults)
            self.cluster.start()

    def _reset(self) -> None:
        for faults in self.cluster.faults.values():
            faults.set_clock(0)
            faults.free_disk()
        for agent in self.cluster.agents:
            if not agent.is_running():
                agent.launch()
        self.cluster.wait_healthy()
        leader = self.cluster.leader()
        for job in leader.get("/v1/jobs"):
            if job["ID"] != JOB:
                leader.delete(f"/v1/job/{job['ID']}?purge=true")
        for client in self.cluster.clients:
            client.wait_processes(r"^\S*drover-shim", 1)
        self.cluster.assert_intact()
        for agent in self.cluster.agents:
            agent.clear_log()

    def run(self, result: Any = None) -> Any:
        before = len(result.failures + result.errors)
        super().run(result)
        if len(result.failures + result.errors) > before:
            self.tearDownClass()
        return result

    @classmethod
    def tearDownClass(cls) -> None:
        cluster, cls._shared = cls._shared, None
        if cluster:
            cluster.destroy()
