# SPDX-License-Identifier: Apache-2.0
"""The checks that apply to every release whose data comes from three servers and a client."""
import os
import re
import shutil
import subprocess
import time
import unittest
from pathlib import Path
from typing import Any, Sequence

from drover import DROVER, wait_for
from enrolled_agent import EnrolledAgent
from recommended_cluster import RecommendedCluster
from release import ABSENT, PLACE, Difference, Release
from require import require
from servers import agree
from token_agent import TokenAgent

SERVERS = ("server-1", "server-2", "server-3")
SERVER_PROGRAM = Path(PLACE, "drover")  # the servers' user may have no access to the build directory
NODE = r"(node|nodes.[\w-]+)"
# These node fields change because the client fingerprints the test machine and the current drover version.
FINGERPRINTED = [
    rf"{NODE}.(ModifyIndex|Version|Drivers.\w+.UpdateTime|Drivers.exec.Attributes.driver.exec.runtime(.version)?)",
    rf"{NODE}.Drivers.\w+.Attributes.driver.\w+.((allowed|min)\.\w+|bridge_ip|init|os_type)",
    r"node.(ComputedClass|Attributes\..+)",
    r"node.NodeResources.(Cpu.ReservableCpuCores|Cpu.TotalCpuCores|Devices|Networks|NodeNetworks|Processors)(\..+)?",
]


class ReleasedAgent(TokenAgent):
    """An agent with the configuration recorded for the release. It must use the original ports, because the stored Raft
    configuration refers to them."""

    def __init__(self, name: str, config: str) -> None:
        super().__init__()
        self.http, self.rpc, self.serf = map(int, re.findall(r"(?:http|rpc|serf) += (\d+)", config))
        self.rpc_address = f"{self.ip}:{self.rpc}"
        # Keeps the node ready in tests that start no client.
        Path(self.config).write_text(config.replace("server {", 'server {\n  failover_heartbeat_ttl = "1h"'))
        self.data_dir = f"{PLACE}/{name}"
        if parent := re.search(r'cgroup_parent += "(.*)"', config):
            self.cgroup = parent[1]

    def destroy(self) -> None:
        shutil.rmtree(os.path.dirname(self.config))
        self.dir = self.data_dir  # Agent finds processes and mounts by this path
        super().destroy()

    def leader(self) -> str:
        return str(self.get("/v1/status/leader"))


class ReleasedMachine(EnrolledAgent, ReleasedAgent):
    def __init__(self, release: Release, name: str) -> None:
        recorded = release.directory / f"{name}.d"
        super().__init__(name, (recorded / "agent.hcl").read_text())
        self.token = release.load("index.json")["secrets"]["management"]
        self.flags = ["-config", shutil.copy(recorded / "cluster.hcl", self.dir)]
        if Path(self.data_dir, "server").exists():
            self.user, self.program = os.stat(self.data_dir).st_uid, str(SERVER_PROGRAM)
            subprocess.run(["chown", "-R", str(self.user), self.dir], check=True)
        self.env["NOMAD_CACERT"] = f"{self.data_dir}/tls/ca.pem"


def changed_by_restore(running_alloc: str, blocked_eval: str) -> list[str]:
    """Returns the fields that change when new servers evaluate all jobs and wait for the snapshot's nodes."""
    return [rf"{running_alloc}.(ModifyIndex|AllocModifyIndex|ModifyTime|ClientStatus|ClientDescription)",
            r"(jobs.[\w-]+.JobSummary|job_\w+_summary).(ModifyIndex|Summary.\w+.(Running|Starting))",
            r"(node|nodes.[\w-]+).(ModifyIndex|Status|StatusUpdatedAt|Attributes.unique.drover.instance)",
            rf"{blocked_eval}.(ClassEligibility|FailedTGAllocs.*|Status|StatusDescription)"]


def wait_lines(path: Path, lines: Sequence[str]) -> None:
    """Waits until the file has exactly these lines, in any order."""
    def matches() -> bool:
        if sorted(found := path.read_text().splitlines()) != sorted(lines):
            raise OSError(f"found {found}")  # wait_for retries these, and reports the last
        return True
    wait_for(f"{path} has {lines}", matches)


class Cases(unittest.TestCase):
    """Refer to this class as recorded_cluster.Cases: unittest would run it if it were imported by name."""
    maxDiff = None
    release: Release
    corrected: dict[str, Any]  # the required values, by Difference.path
    # Regular expressions over Difference.path:
    changed_by_servers: list[str]
    appended: list[str]
    tmpfs_name = ""  # of the tmpfs on which the data was recorded, if any

    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        os.mkdir(PLACE)
        self.addCleanup(shutil.rmtree, PLACE)
        if self.tmpfs_name:
            self.mount(PLACE, "-t", "tmpfs", self.tmpfs_name)
        self.index = self.release.load("index.json")

    def mount(self, target: str | Path, *arguments: str) -> None:
        subprocess.check_call(["mount", *arguments, target])
        self.addCleanup(subprocess.check_call, ["umount", target])

    def agent(self, name: str) -> ReleasedAgent:
        raise NotImplementedError

    def has_expired(self, response: str) -> bool:
        return bool(time.time() >= self.index.get("expires", {}).get(response, float("inf")))

    def is_expected(self, difference: Difference, changing: Sequence[str]) -> bool:
        patterns = [*self.changed_by_servers, *changing, *(self.appended if difference.recorded == ABSENT else [])]
        return difference.path in self.corrected or any(re.fullmatch(pattern, difference.path) for pattern in patterns)

    def start(self, name: str) -> Any:
        agent = self.agent(name)
        self.addCleanup(agent.destroy)
        return agent.start(ready=False)

    def assert_intact(self, server: TokenAgent, changing: Sequence[str] = ()) -> None:
        """Compares every recorded response with this server's own copy of the state."""
        # The variable "last" is the final write in the recorded data, so it appears once the whole log is applied.
        wait_for("the server to apply its log", lambda: server.get("/v1/var/last?stale"))
        found: list[Difference] = []
        for name, request in self.index["questions"].items():
            if self.has_expired(name):
                continue
            path = request if request.startswith("/") else f"/v1/{request}"
            found += self.release.compare(name, server.get(path + ("&stale" if "?" in path else "?stale")))
        self.assertEqual({one.path: one.current for one in found if one.path in self.corrected}, self.corrected)
        self.assertEqual([one for one in found if not self.is_expected(one, changing)], [])

    def assert_credentials_work(self, server: TokenAgent) -> None:
        for name, request, status in self.index["rights"]:
            token = self.index["secrets"][name]
            self.assertEqual(server.status("GET", f"/v1/{request}", token=token), status, (name, request))
        self.assertEqual(server.status("PUT", "/v1/acl/bootstrap", token=""), 400)

    def wait_restarted(self, server: TokenAgent, recorded: Any) -> None:
        def restarted() -> bool:
            task = server.get(f"/v1/allocation/{recorded['ID']}?namespace={recorded['Namespace']}")["TaskStates"]["t"]
            return bool(task["State"] == "running" and task["StartedAt"] != recorded["TaskStates"]["t"]["StartedAt"])
        wait_for(f"the restart of {recorded['Name']}", restarted)

    def stop_tasks(self, leader: TokenAgent, running: list[Any]) -> None:
        for name, namespace in {(alloc["JobID"], alloc["Namespace"]) for alloc in running}:
            leader.delete(f"/v1/job/{name}?namespace={namespace}")
        wait_for("all tasks to stop", lambda: all(alloc["ClientStatus"] in ("complete", "failed")
                                                  for alloc in leader.get("/v1/allocations?namespace=*")))

    def test_servers_open_their_data(self) -> None:
        self.release.extract(PLACE, "server")
        servers = [self.start(name) for name in SERVERS]
        agree(servers)
        for server in servers:
            self.assert_intact(server)
        self.assert_credentials_work(agree(servers))

    def test_each_server_has_all_data(self) -> None:
        # Start each server as a cluster of one, since replication would hide data that it failed to read.
        self.release.extract(PLACE, "server")
        for name in SERVERS:
            with self.subTest(name):
                server = self.agent(name)
                try:
                    Path(server.data_dir, "server/peers.json").write_text(f'["{server.rpc_address}"]')
                    agree([server.start(ready=False)])
                    self.assert_intact(server)
                finally:
                    server.destroy()


class EnrolledCases(Cases):
    """For a cluster that was set up by `cluster init` and `join`."""

    def setUp(self) -> None:
        super().setUp()
        SERVER_PROGRAM.parent.chmod(0o755)
        SERVER_PROGRAM.touch()
        self.mount(SERVER_PROGRAM, "--bind", DROVER)

    def agent(self, name: str) -> ReleasedAgent:
        return ReleasedMachine(self.release, name)

    def restore_into_new_cluster(self, clients: int = 0) -> tuple[TokenAgent, Any]:
        """Returns the new server and its own machine record. The clients of self.cluster have not joined yet."""
        cluster = self.cluster = self.enterContext(RecommendedCluster(servers=1, clients=clients))
        server = cluster.prepare_restore()
        own, = server.get("/v1/cluster/machines")
        Path(server.dir, "passphrase").write_text(self.index["secrets"]["passphrase"])
        snapshot = shutil.copy(self.release.directory / "saved.snap", server.dir)
        own_ca = server.trust_bundle()
        server.cli("operator", "snapshot", "restore", "-passphrase-file=passphrase", snapshot)
        cluster.use_token(self.index["secrets"]["management"])
        wait_for("the server adopts the restored CA", lambda: server.trust_bundle() != own_ca and server.leader())
        return server, own
