# SPDX-License-Identifier: Apache-2.0
"""Clusters with ACLs, mutual TLS, a variable, and on each client a running task whose template reads it.

Prefer RecommendedCluster (tests/e2e/cluster) to ManualCluster, unless a handwritten configuration is the test's
subject."""
import abc
import contextlib
import pathlib
import shutil
import signal
import ssl
from typing import Generic, Iterator, Optional, TypeVar

from certificates import certificates, configure
from drover import DROVER, job, process_start, task, wait_for
from servers import Server, agree, wait_voters
from token_agent import TokenAgent

JOB = "app"
VARIABLE = f"nomad/jobs/{JOB}"
TLS = "http = true\n  rpc = true\n  verify_server_hostname = true\n  verify_https_client = true"


class SecureAgent(TokenAgent):
    @property
    def address(self) -> str:
        return f"https://{self.ip}:{self.http}"

    def secure(self, certificate_dir: str, role: str) -> None:
        """Enables ACLs and TLS. Requests and commands present the agent's own certificate."""
        self.add_config("acl {\n  enabled = true\n}")
        configure(self, certificate_dir, role, TLS)
        ca, cert, key = (f"{self.dir}/{name}.pem" for name in ("ca", "cert", "key"))
        self.env.update(NOMAD_CACERT=ca, NOMAD_CLIENT_CERT=cert, NOMAD_CLIENT_KEY=key)
        self.tls_context = ssl.create_default_context(cafile=ca)
        self.tls_context.load_cert_chain(cert, key)

    def add_config(self, text: str) -> None:
        """Appends top-level blocks, which apply from the next start."""
        with open(self.config, "a") as file:
            file.write(text + "\n")

    def launch(self, program: Optional[str] = None) -> None:
        """Starts the stopped agent without waiting for it, optionally with another drover binary."""
        if program:
            self.program = program
        self.start(ready=False)

    def is_running(self) -> bool:
        return bool(self.process and self.process.poll() is None)


class SecureServer(SecureAgent, Server):
    def erase(self) -> None:
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.data_dir)


ServerT = TypeVar("ServerT", bound=SecureServer)
ClientT = TypeVar("ClientT", bound=SecureAgent)


class SecureCluster(abc.ABC, Generic[ServerT, ClientT]):
    """Stop the cluster's agents with stop() or kill9(), and restart them with launch()."""

    def __init__(self, servers: list[ServerT], clients: list[ClientT]) -> None:
        self.servers, self.clients = servers, clients
        self.agents: list[ServerT | ClientT] = [*servers, *clients]
        self.token = ""
        self.value = "initial"  # the value that VARIABLE is expected to have
        self._allocs: dict[str, ClientT] = {}
        self._start_times: dict[int, Optional[int]] = {}  # by the tasks' PIDs
        self._writes = 0

    def running_servers(self) -> list[ServerT]:
        return [server for server in self.servers if server.is_running()]

    def leader(self) -> ServerT:
        """Waits until the running servers agree on a leader."""
        leader = agree(list(self.running_servers()))
        return next(server for server in self.servers if server is leader)

    def followers(self) -> list[ServerT]:
        leader = self.leader()
        return [server for server in self.running_servers() if server is not leader]

    def use_token(self, token: str) -> None:
        self.token = token
        for agent in self.agents:
            agent.token = token

    def erase_servers(self) -> str:
        """Loses all servers with their data, and returns the management token that their snapshots contain."""
        for server in self.servers:
            server.erase()
        return self.token

    @abc.abstractmethod
    def prepare_restore(self) -> ServerT:
        """Follows the manual from the loss of all servers up to `snapshot restore`. Returns a server to run that on."""

    @abc.abstractmethod
    def finish_restore(self, token: str) -> None:
        """Follows the manual after `snapshot restore`, with a management token of the snapshot."""

    def read_variable(self) -> str:
        return str(self.leader().get(f"/v1/var/{VARIABLE}")["Items"]["value"])

    def write_variable(self, value: str) -> None:
        self.leader().put(f"/v1/var/{VARIABLE}", {"Items": {"value": value}})
        self.value = value

    def wait_rendered(self) -> None:
        for alloc_id, client in self._allocs.items():
            path = pathlib.Path(client.alloc_dir(alloc_id), "t/secrets/value")
            wait_for(f"the template renders {self.value!r}", lambda: path.read_text() == self.value)

    def run_everywhere(self, job_id: str, one_task: object) -> dict[str, ClientT]:
        """Runs a service with one allocation on each client, and returns the clients by allocation ID."""
        nodes = {pathlib.Path(client.data_dir, "client/client-id").read_text(): client for client in self.clients}
        self.leader().run_job(job(job_id, [one_task], count=len(nodes), Constraints=[{"Operand": "distinct_hosts"}]))
        return {alloc["ID"]: nodes[alloc["NodeID"]] for alloc in self.leader().wait_running(job_id, len(nodes))}

    def start_task(self) -> None:
        self.write_variable(self.value)
        template = {"EmbeddedTmpl": '{{ with nomadVar "%s" }}{{ .value }}{{ end }}' % VARIABLE,
                    "DestPath": "secrets/value", "ChangeMode": "noop"}
        self._allocs = self.run_everywhere(JOB, task(Templates=[template]))
        for client in self.clients:
            pid, = client.wait_processes("^/bin/sleep 3600", 1)
            self._start_times[pid] = process_start(pid)

    def assert_intact(self) -> None:
        """Checks that the variable has `value`, that a new value reaches the templates, and that the tasks never
        restarted."""
        found = wait_for("the variable is readable", self.read_variable)
        assert found == self.value, f"the variable is {found!r}, expected {self.value!r}"
        self._writes += 1
        self.write_variable(f"value-{self._writes}")
        self.wait_rendered()
        for pid, started in self._start_times.items():
            assert process_start(pid) == started, f"the task of {JOB} with PID {pid} was killed or restarted"
        # After a restore, allocations are pending until their node has reported.
        wait_for("no allocation is pending",
                 lambda: all(alloc["ClientStatus"] != "pending" for alloc in self.leader().allocs(JOB)))
        allocs = {alloc["ID"]: alloc["ClientStatus"] for alloc in self.leader().allocs(JOB)}
        assert allocs == dict.fromkeys(self._allocs, "running"), allocs


class ManualCluster(SecureCluster[SecureServer, SecureAgent]):
    """Three servers and a client with handwritten configurations and the operator's own CA. See secure_cluster()."""

    def __init__(self, server_config: str) -> None:
        servers = [SecureServer(name, more=server_config) for name in ("a", "b", "c")]
        self.client = SecureAgent(server=False, servers=[server.rpc_address for server in servers])
        super().__init__(servers, [self.client])

    def bootstrap(self) -> None:
        """Starts all servers as a new cluster, and uses its first management token."""
        self.use_token("")
        for server in self.servers:
            server.launch()
        self.use_token(self.leader().put("/v1/acl/bootstrap")["SecretID"])
        wait_voters(list(self.servers), 3)

    def prepare_restore(self) -> SecureServer:
        self.bootstrap()
        return self.followers()[0]

    def finish_restore(self, token: str) -> None:
        self.use_token(token)
        # Allocations are pending until their node has reported them.
        wait_for("no node is missing", lambda: not self.leader().get("/v1/operator/snapshot/status")["MissingNodes"])


@contextlib.contextmanager
def secure_cluster(program: str = DROVER, server_config: str = "") -> Iterator[ManualCluster]:
    """Yields a running cluster. `server_config` goes into each `server` block."""
    with certificates() as certificate_dir, contextlib.ExitStack() as stack:
        cluster = ManualCluster(server_config)
        for agent in cluster.agents:
            stack.push(agent)
            agent.program = program
            agent.secure(certificate_dir, "client" if agent is cluster.client else "server")
        for server in cluster.servers:
            server.expect(3, list(cluster.servers))
        cluster.bootstrap()
        cluster.client.start()
        cluster.start_task()
        yield cluster
