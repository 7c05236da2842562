# SPDX-License-Identifier: Apache-2.0
"""Three servers and a client with ACLs, mutual TLS, a variable, and a running task whose template reads it."""
import contextlib
import pathlib
import ssl
from typing import Iterator, Optional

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


class SecureServer(SecureAgent, Server):
    pass


class SecureCluster:
    """A cluster with ACLs and TLS, created by secure_cluster(). Stop its agents with stop() or kill9(), and restart
    them with launch()."""

    def __init__(self, server_config: str) -> None:
        self.servers = [SecureServer(name, more=server_config) for name in ("a", "b", "c")]
        self.client = SecureAgent(server=False, servers=[server.rpc_address for server in self.servers])
        self.agents: list[SecureAgent] = [*self.servers, self.client]
        self.token = ""
        self.value = "initial"  # the value that VARIABLE is expected to have
        self.alloc_id = ""
        self._task: tuple[int, Optional[int]] = (0, None)
        self._writes = 0

    def running_servers(self) -> list[SecureServer]:
        return [server for server in self.servers if server.process and server.process.poll() is None]

    def leader(self) -> SecureServer:
        """Waits until the running servers agree on a leader."""
        leader = agree(list(self.running_servers()))
        assert isinstance(leader, SecureServer)
        return leader

    def followers(self) -> list[SecureServer]:
        leader = self.leader()
        return [server for server in self.running_servers() if server is not leader]

    def use_token(self, token: str) -> None:
        self.token = token
        for agent in self.agents:
            agent.token = token

    def bootstrap(self) -> None:
        """Starts all servers as a new cluster, and uses its first management token."""
        self.use_token("")
        for server in self.servers:
            server.launch()
        self.use_token(self.leader().put("/v1/acl/bootstrap")["SecretID"])
        wait_voters(list(self.servers), 3)

    def read_variable(self) -> str:
        return str(self.leader().get(f"/v1/var/{VARIABLE}")["Items"]["value"])

    def write_variable(self, value: str) -> None:
        self.leader().put(f"/v1/var/{VARIABLE}", {"Items": {"value": value}})
        self.value = value

    def wait_rendered(self) -> None:
        path = pathlib.Path(self.client.alloc_dir(self.alloc_id), "t/secrets/value")
        wait_for(f"the template renders {self.value!r}", lambda: path.read_text() == self.value)

    def start_task(self) -> None:
        self.write_variable(self.value)
        template = {"EmbeddedTmpl": '{{ with nomadVar "%s" }}{{ .value }}{{ end }}' % VARIABLE,
                    "DestPath": "secrets/value", "ChangeMode": "noop"}
        self.leader().run_job(job(JOB, [task(Templates=[template])]))
        self.alloc_id = self.leader().wait_running(JOB, 1)[0]["ID"]
        pid = self.client.wait_processes("^/bin/sleep 3600", 1)[0]
        self._task = (pid, process_start(pid))

    def assert_intact(self) -> None:
        """Checks that the variable has `value`, that a new value reaches the template, and that the task never
        restarted."""
        found = wait_for("the variable is readable", self.read_variable)
        assert found == self.value, f"the variable is {found!r}, expected {self.value!r}"
        self._writes += 1
        self.write_variable(f"value-{self._writes}")
        self.wait_rendered()
        pid, started = self._task
        assert process_start(pid) == started, "the task was killed or restarted"
        allocs = [(alloc["ID"], alloc["ClientStatus"]) for alloc in self.leader().allocs(JOB)]
        assert allocs == [(self.alloc_id, "running")], allocs


@contextlib.contextmanager
def secure_cluster(program: str = DROVER, server_config: str = "") -> Iterator[SecureCluster]:
    """Yields a running cluster. `server_config` goes into each `server` block."""
    with certificates() as certificate_dir, contextlib.ExitStack() as stack:
        cluster = SecureCluster(server_config)
        for agent in cluster.agents:
            stack.push(agent)
            agent.program = program
            agent.secure(certificate_dir, "client" if agent is cluster.client else "server")
        for server in cluster.servers:
            server.expect(3, list(cluster.servers))
        cluster.bootstrap()
        cluster.client.launch()
        cluster.start_task()
        yield cluster
