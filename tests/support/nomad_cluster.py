# SPDX-License-Identifier: Apache-2.0
"""A real Nomad cluster on the loopback interface, whose agents can be replaced by drover's one at a time.

Needs the sandbox of tests/launcher. DROVER_TEST_NOMAD names another Nomad binary than the installed one.
"""
import contextlib
import os
import signal
import ssl
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Self

from drover import DROVER, QUIET, Failure, wait_for
from require import require, require_program
from scenario import NO_CONSUL, nomad_cgroups, remove_nomad_cgroups
from token_agent import TokenAgent

CLIENT = """
options = {{
  "driver.allowlist"     = "{drivers}"
  "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul{vault}"
}}
cni_path          = "/usr/lib/cni"
network_interface = "eth0"
chroot_env {{
  "/bin/busybox" = "/bin/busybox"
  "/etc/passwd"  = "/etc/passwd"
}}
"""


class Member(TokenAgent):
    """An agent that runs Nomad or drover, with the same ports and configuration file. `cli` uses the same program."""

    def __init__(self, nomad: str, name: str, **options: Any) -> None:
        super().__init__(**options)
        self.name = name
        self.nomad = self.program = nomad
        os.chmod(self.dir, 0o755)
        self.env.update(TMPDIR=self.dir, CHECKPOINT_DISABLE="1")
        self.add_config(f'name = "{name}"\n{NO_CONSUL}')
        # `data_dir` is Nomad's. drover reads `drover_config` after `config`.
        self.drover_dir = f"{self.dir}/drover"
        self.drover_config = Path(self.dir, "drover.hcl")
        self.drover_config.write_text(
            f'data_dir = "{self.drover_dir}"\nclient {{ alloc_dir = "{self.data_dir}/alloc" }}\n')

    @property
    def address(self) -> str:
        return f"{'https' if self.tls_context else 'http'}://{self.ip}:{self.http}"

    @property
    def node_id(self) -> str:
        return Path(self.data_dir, "client/client-id").read_text().strip()

    def add_config(self, text: str) -> None:
        with open(self.config, "a") as file:
            file.write(f"\n{text}\n")

    def replace_config(self, old: str, new: str) -> None:
        Path(self.config).write_text(Path(self.config).read_text().replace(old, new))

    def start_nomad(self) -> None:
        self.program = self.nomad
        self.flags: list[str] = []
        self.start(ready=False)

    def start_drover(self) -> None:
        self.program, self.flags = DROVER, ["-config", str(self.drover_config)]
        self.start(ready=False)

    def drover(self, *args: str, **options: Any) -> Any:
        """Like `cli`, but always runs drover's."""
        running, self.program = self.program, DROVER
        try:
            return self.cli(*args, **options)
        finally:
            self.program = running

    def check_alive(self) -> None:
        if self.process.poll() is not None:
            raise Failure(f"{self.name} exited with {self.process.returncode}:\n{self.log()[-3000:]}")


class NomadCluster(contextlib.ExitStack):
    """Entering it starts the cluster. Leaving it removes everything that either program started.

    `config` is added to every agent's file, and `client_config` to its client block. The root file system of an exec
    task has only /bin/busybox and /etc/passwd.
    """

    def __init__(self, servers: int = 1, clients: int = 1, *, acl: bool = False, tls: bool = False,
                 drivers: str = "raw_exec,exec", config: str = "", client_config: str = "") -> None:
        super().__init__()
        require(os.geteuid() == 0 and not nomad_cgroups(), "needs root, and the sandbox of tests/launcher/launch.py")
        self.nomad = os.environ.get("DROVER_TEST_NOMAD") or require_program("nomad")
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="drover-nomad-")))
        self.ca = self.dir / "nomad-agent-ca.pem"
        self._acl, self._tls, self._drivers = acl, tls, drivers.split(",")
        self.callback(self._remove_leftovers)
        self.servers = [self._add(f"server{n}", client=False) for n in range(servers)]
        addresses = [f"127.0.0.1:{server.rpc}" for server in self.servers]
        self.clients = [self._add(f"client{n}", server=False, servers=addresses) for n in range(clients)]
        self.members = self.servers + self.clients
        self.api = self.servers[0]
        if servers > 1:
            gossip = ", ".join(f'"127.0.0.1:{server.serf}"' for server in self.servers)
            join = f'server_join {{\nretry_join = [{gossip}]\nretry_interval = "1s"\n}}'
            for server in self.servers:
                server.replace_config("bootstrap_expect = 1", f"bootstrap_expect = {servers}\n{join}")
        client = CLIENT.format(drivers=drivers, vault="" if "vault {" in config else ",vault") + client_config
        for member in self.members:
            member.replace_config(QUIET[1], client)
            member.replace_config("bootstrap_expect =", 'min_heartbeat_ttl = "2s"\nheartbeat_grace = "1h"\n'
                                                        "bootstrap_expect =")
            member.add_config(f"acl {{ enabled = {str(acl).lower()} }}\n{config}")

    def _add(self, name: str, **options: Any) -> Member:
        member = Member(self.nomad, name, **options)
        self.callback(member.destroy)
        return member

    def __enter__(self) -> Self:
        try:
            if self._tls:
                self._create_certificates()
            for server in self.servers:
                server.start_nomad()
            self.wait_for_servers()
            if self._acl:
                token = self.api.put("/v1/acl/bootstrap")["SecretID"]
                for member in self.members:
                    member.token = token
            for client in self.clients:
                client.start_nomad()
            wait_for("Nomad's clients", self._clients_ready)
        except BaseException:
            self.print_logs()
            self.close()
            raise
        return self

    def _create_certificates(self) -> None:
        for command in ("ca create", "cert create -server", "cert create -client"):
            subprocess.run([self.nomad, "tls", *command.split()], cwd=self.dir, check=True, capture_output=True)
        for member in self.members:
            stem = self.dir / f"global-{'server' if member in self.servers else 'client'}-nomad"
            member.add_config(f'tls {{\nhttp = true\nrpc = true\nverify_server_hostname = true\nca_file = "{self.ca}"\n'
                              f'cert_file = "{stem}.pem"\nkey_file = "{stem}-key.pem"\n}}')
            member.tls_context = ssl.create_default_context(cafile=self.ca)
            member.env["NOMAD_CACERT"] = str(self.ca)

    def _clients_ready(self) -> bool:
        for client in self.clients:
            client.check_alive()
        ready: int = sum(
            node["Status"] == "ready" and all(Member.driver_healthy(node, name) for name in self._drivers)
            for node in self.api.get("/v1/nodes"))
        return ready == len(self.clients)

    def wait_for_servers(self) -> None:
        """Waits until every server has a leader and the signing keys."""
        def ready(server: Member) -> bool:
            server.check_alive()
            return bool(server.get("/v1/status/leader") and server.get("/.well-known/jwks.json")["keys"])
        wait_for("the servers", lambda: all(map(ready, self.servers)))

    def run(self, jobspec: str) -> None:
        """Submits a job file with the CLI."""
        self.api.cli("job", "run", "-detach", "-", stdin=jobspec)

    def snapshot(self) -> str:
        """Saves a snapshot and returns its path."""
        path = self.dir / "nomad.snap"
        path.write_bytes(self.api.get("/v1/operator/snapshot"))
        return str(path)

    def stop_servers(self) -> None:
        for server in self.servers:
            server.process.send_signal(signal.SIGTERM)
        for server in self.servers:
            server.process.wait()

    def print_logs(self) -> None:
        for member in self.members:
            if member.process:
                print(f"--- {member.name} ---\n{member.log()[-4000:]}")

    @staticmethod
    def _remove_leftovers() -> None:
        def kill_tasks() -> bool:
            pids = {int(pid) for cgroup in nomad_cgroups() for file in Path(cgroup).rglob("cgroup.procs")
                    for pid in file.read_text().split()}
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            # An executor that is killed while it empties its cgroup leaves it frozen, which blocks SIGKILL.
            for state in Path("/sys/fs/cgroup/freezer/nomad").rglob("freezer.state"):
                state.write_text("THAWED")
            return not pids
        wait_for("the end of Nomad's tasks", kill_tasks)
        remove_nomad_cgroups(set())
        subprocess.call(["umount", "--quiet", "--recursive", "/run/netns"])
