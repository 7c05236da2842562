#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Opens the data of release e55347d7's three servers and client, and restores its snapshot into a new cluster."""
import os
import re
import shutil
import socket
import unittest
from pathlib import Path
from typing import Any, Sequence

from drover import QUIET, wait_for
from release import ABSENT, PLACE, Difference, Release
from require import require
from servers import agree
from token_agent import TokenAgent

RELEASE = Release("e55347d7")
INDEX = RELEASE.load("index.json")
SECRETS = INDEX["secrets"]
SERVERS = ("server-1", "server-2", "server-3")
RUNNING = [alloc for alloc in RELEASE.response("allocations") if alloc["ClientStatus"] == "running"]
WEB_VERSIONS = {"job_web": RELEASE.response("job_web")} | {
    f"job_web_versions.Versions.{i}": job for i, job in enumerate(RELEASE.response("job_web_versions")["Versions"])}

# Fields that the release reported wrongly, with the value required now. A fix adds its rows and their reason.
CORRECTED: dict[str, Any] = {
    "acl_token.ExpirationTTL": "800000h0m0s",  # the TTL was always reported as zero
    # A job's scaling block had no ID or indexes.
    **{f"{path}.TaskGroups.0.Scaling.{key}": value for path, job in WEB_VERSIONS.items() for key, value in (
        ("ID", RELEASE.response("scaling_policies")[0]["ID"]), ("CreateIndex", job["CreateIndex"]),
        ("ModifyIndex", job["JobModifyIndex"]))},
    # The recorded release had no node identities, so it reported NodeIdentityTTL as zero.
    **{f"node_pools.{i}.NodeIdentityTTL": 24 * 3600 * 10**9 for i in range(len(RELEASE.response("node_pools")))},
}

# Fields that legitimately change once the cluster runs, as regular expressions over Difference.path.
RUNNING_ALLOC = rf"(allocation|volume_host.Allocations.\d|allocations.({'|'.join(one['ID'] for one in RUNNING)}))"
BLOCKED_EVAL = "evaluations.d20f5ab1-5dd8-41d9-ae69-a553aff2fba8"
NODE = r"(node|nodes.[\w-]+)"
CHANGED_BY_SERVERS = [
    # A new leader retries the blocked evaluation.
    rf"{BLOCKED_EVAL}.(ModifyIndex|ModifyTime|SnapshotIndex|FailedTGAllocs.g.Shortages.0.Free)",
    r"job_web_versions.(LastContact|KnownLeader)",  # these describe the responding server
]
# A snapshot restore raises the indexes of running allocations, so that clients fetch those allocations again.
CHANGED_BY_RESTORE = [rf"{RUNNING_ALLOC}.(ModifyIndex|AllocModifyIndex)"]
CHANGED_BY_CLIENT = [
    # Tasks restart and register their services again.
    rf"{RUNNING_ALLOC}.(ModifyIndex|ModifyTime|TaskStates.t.(LastRestart|Restarts|StartedAt))",
    r"(jobs.(canary|db|everywhere|train|web).JobSummary|job_web_summary).ModifyIndex",
    r"service_(db|web).[\w-]+.(CreateIndex|ModifyIndex)",
    # These node fields change because the client fingerprints the test machine and the current drover version.
    rf"{NODE}.(ModifyIndex|Version|Drivers.\w+.UpdateTime|Drivers.exec.Attributes.driver.exec.runtime(.version)?)",
    r"node.(ComputedClass|Attributes\..+)",
    r"node.NodeResources.(Cpu.ReservableCpuCores|Cpu.TotalCpuCores|Devices|Networks|NodeNetworks|Processors)(\..+)?",
    rf"{BLOCKED_EVAL}.ClassEligibility.v1:\d+",
]
# Lists that may gain items. Their recorded items are still compared.
APPENDED = [r"evaluations.[\w-]+", rf"{RUNNING_ALLOC}.TaskStates.t.Events.\d+"]


def is_expected(difference: Difference, changing: Sequence[str]) -> bool:
    patterns = [*CHANGED_BY_SERVERS, *changing, *(APPENDED if difference.recorded == ABSENT else [])]
    return difference.path in CORRECTED or any(re.fullmatch(pattern, difference.path) for pattern in patterns)


class ReleasedAgent(TokenAgent):
    """An agent with the configuration recorded for the release. It must use the original ports, because the stored Raft
    configuration refers to them."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self.token = SECRETS["management"]
        text = (RELEASE.directory / f"{name}.hcl").read_text()
        self.http, self.rpc, self.serf = map(int, re.findall(r"(?:http|rpc|serf) += (\d+)", text))
        self.rpc_address = f"{self.ip}:{self.rpc}"
        # Disables the cloud fingerprinters, and keeps the node ready in tests that start no client.
        text = text.replace("options = {", QUIET[1].removesuffix("}"))
        text = text.replace("server {", 'server {\n  failover_heartbeat_ttl = "1h"')
        Path(self.config).write_text(text)
        self.data_dir = f"{PLACE}/{name}"
        if name == "client":
            self.cgroup = "cluster-released"

    def destroy(self) -> None:
        shutil.rmtree(os.path.dirname(self.config))
        self.dir = self.data_dir  # Agent finds processes and mounts by this path
        super().destroy()

    def leader(self) -> str:
        return str(self.get("/v1/status/leader"))


class ReleasedCluster(unittest.TestCase):
    maxDiff = None

    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        os.mkdir(PLACE)
        self.addCleanup(shutil.rmtree, PLACE)

    def start(self, name: str) -> Any:
        agent = ReleasedAgent(name)
        self.addCleanup(agent.destroy)
        return agent.start(ready=False)

    def assert_intact(self, server: ReleasedAgent, changing: Sequence[str] = ()) -> None:
        """Compares every recorded response with this server's own copy of the state."""
        # The variable "last" is the final write in the recorded data, so it appears once the whole log is applied.
        wait_for("the server to apply its log", lambda: server.get("/v1/var/last?stale"))
        found: list[Difference] = []
        for name, request in INDEX["questions"].items():
            path = request if request.startswith("/") else f"/v1/{request}"
            found += RELEASE.compare(name, server.get(path + ("&stale" if "?" in path else "?stale")))
        self.assertEqual({one.path: one.current for one in found if one.path in CORRECTED}, CORRECTED)
        self.assertEqual([one for one in found if not is_expected(one, changing)], [])

    def assert_credentials_work(self, server: ReleasedAgent) -> None:
        for name, request, status in INDEX["rights"]:
            self.assertEqual(server.status("GET", f"/v1/{request}", token=SECRETS[name]), status, (name, request))
        login = server.put("/v1/acl/login", {"AuthMethodName": "ci", "LoginToken": SECRETS["login"]}, token="")
        self.assertEqual(login["Roles"], RELEASE.response("acl_token")["Roles"])
        for lock, status in ((SECRETS["revoked"], 409), (SECRETS["lock"], 200)):
            self.assertEqual(server.status("PUT", "/v1/var/locks/backup?lock-renew", {"Lock": {"ID": lock}}), status)
        self.assertEqual(server.status("PUT", "/v1/acl/bootstrap", token=""), 400)

    def test_servers_open_their_data(self) -> None:
        RELEASE.extract(PLACE, "server")
        servers = [self.start(name) for name in SERVERS]
        agree(servers)
        for server in servers:
            self.assert_intact(server)
        self.assert_credentials_work(agree(servers))

    def test_each_server_has_all_data(self) -> None:
        # Start each server as a cluster of one, since replication would hide data that it failed to read.
        RELEASE.extract(PLACE, "server")
        for name in SERVERS:
            with self.subTest(name):
                server = ReleasedAgent(name)
                try:
                    Path(server.data_dir, "server/peers.json").write_text(f'["{server.rpc_address}"]')
                    agree([server.start(ready=False)])
                    self.assert_intact(server)
                finally:
                    server.destroy()

    def test_snapshot_restores_into_a_new_cluster(self) -> None:
        for name in SERVERS:
            RELEASE.extract(PLACE, f"{name}/server/keystore")
        servers = [self.start(name) for name in SERVERS]
        leader = agree(servers)
        token = leader.put("/v1/acl/bootstrap", token="")["SecretID"]
        self.assertEqual(leader.get("/v1/jobs", token=token), [])
        leader.cli("operator", "snapshot", "restore", str(RELEASE.directory / "saved.snap"), token=token)
        for server in servers:
            self.assert_intact(server, CHANGED_BY_RESTORE)
        self.assert_credentials_work(agree(servers))

    def test_client_restarts_its_tasks(self) -> None:
        # None of the recorded tasks' processes exist, as after a reboot.
        RELEASE.extract(PLACE)
        # This listener makes the TCP check of job db pass. It serves no HTTP, so a second download of the job's
        # artifact would fail.
        self.enterContext(socket.create_server(("127.0.0.1", RELEASE.response("service_db")[0]["Port"]), backlog=1024))
        leader = agree([self.start(name) for name in SERVERS])
        client = self.start("client")

        def restarted(recorded: Any) -> bool:
            task = leader.get(f"/v1/allocation/{recorded['ID']}?namespace={recorded['Namespace']}")["TaskStates"]["t"]
            return bool(task["State"] == "running" and task["StartedAt"] != recorded["TaskStates"]["t"]["StartedAt"])

        # The job "web" outputs a rendered variable, a file from a static host volume and one from a dynamic one.
        greeting = RELEASE.response("var_nomad_jobs_web")["Items"]["greeting"]
        for alloc in RUNNING:
            wait_for(f"the restart of {alloc['Name']}", lambda: restarted(alloc))
            if alloc["JobID"] == "web":
                wait_for("web's output", lambda: client.get(f"/v1/client/fs/cat/{alloc['ID']}?path=alloc/data/said")
                         == f"{greeting}\nstatic\ndynamic\n".encode())
        wait_for("web's services", lambda: len(leader.get("/v1/service/web")) == 2)
        wait_for("db's check", lambda: [one["Status"] for one in leader.get("/v1/service/db")] == ["passing"])
        self.assert_intact(leader, CHANGED_BY_CLIENT)
        self.assertEqual(Path(PLACE, "volume/runs").read_text(), "ran\n", "a finished batch job ran again")

        for name, namespace in {(alloc["JobID"], alloc["Namespace"]) for alloc in RUNNING}:
            leader.delete(f"/v1/job/{name}?namespace={namespace}")
        wait_for("all tasks to stop", lambda: all(alloc["ClientStatus"] in ("complete", "failed")
                                                  for alloc in leader.get("/v1/allocations?namespace=*")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
