#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Opens the data of release e55347d7's three servers and client, and restores its snapshot into a new cluster."""
import socket
import unittest
from pathlib import Path
from typing import Any

import recorded_cluster
from drover import QUIET, wait_for
from recorded_cluster import FINGERPRINTED, SERVERS, ReleasedAgent
from release import PLACE, Release
from servers import agree
from token_agent import TokenAgent

RELEASE = Release("e55347d7")
SECRETS = RELEASE.load("index.json")["secrets"]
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
CHANGED_BY_SERVERS = [
    # A new leader retries the blocked evaluation.
    rf"{BLOCKED_EVAL}.(ModifyIndex|ModifyTime|SnapshotIndex|FailedTGAllocs.g.Shortages.0.Free)",
    r"job_web_versions.(LastContact|KnownLeader)",  # these describe the responding server
]
CHANGED_BY_RESTORE = [
    *recorded_cluster.changed_by_restore(RUNNING_ALLOC, BLOCKED_EVAL),
    "deployments.e1417eff-5fed-45f8-85fc-bce1de396667.(ModifyIndex|ModifyTime)",  # its deadline restarts
    "job_web_versions.Index", "job_web_scale.TaskGroups.g.Running",
]
CHANGED_BY_CLIENT = [
    # Tasks restart and register their services again.
    rf"{RUNNING_ALLOC}.(ModifyIndex|ModifyTime|TaskStates.t.(LastRestart|Restarts|StartedAt))",
    r"(jobs.(canary|db|everywhere|train|web).JobSummary|job_web_summary).ModifyIndex",
    r"service_(db|web).[\w-]+.(CreateIndex|ModifyIndex)",
    *FINGERPRINTED,
    rf"{BLOCKED_EVAL}.ClassEligibility.v1:\d+",
]
# Lists that may gain items. Their recorded items are still compared.
APPENDED = [r"evaluations.[\w-]+", rf"{RUNNING_ALLOC}.TaskStates.t.Events.\d+"]


class ReleasedCluster(recorded_cluster.Cases):
    release, corrected, changed_by_servers, appended = RELEASE, CORRECTED, CHANGED_BY_SERVERS, APPENDED

    def agent(self, name: str) -> ReleasedAgent:
        config = (RELEASE.directory / f"{name}.hcl").read_text()
        # Disables the cloud fingerprinters.
        agent = ReleasedAgent(name, config.replace("options = {", QUIET[1].removesuffix("}")))
        agent.token = SECRETS["management"]
        return agent

    def assert_credentials_work(self, server: TokenAgent) -> None:
        super().assert_credentials_work(server)
        login = server.put("/v1/acl/login", {"AuthMethodName": "ci", "LoginToken": SECRETS["login"]}, token="")
        self.assertEqual(login["Roles"], RELEASE.response("acl_token")["Roles"])
        for lock, status in ((SECRETS["revoked"], 409), (SECRETS["lock"], 200)):
            self.assertEqual(server.status("PUT", "/v1/var/locks/backup?lock-renew", {"Lock": {"ID": lock}}), status)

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

        # The job "web" outputs a rendered variable, a file from a static host volume and one from a dynamic one.
        greeting = RELEASE.response("var_nomad_jobs_web")["Items"]["greeting"]
        for alloc in RUNNING:
            self.wait_restarted(leader, alloc)
            if alloc["JobID"] == "web":
                wait_for("web's output", lambda: client.get(f"/v1/client/fs/cat/{alloc['ID']}?path=alloc/data/said")
                         == f"{greeting}\nstatic\ndynamic\n".encode())
        wait_for("web's services", lambda: len(leader.get("/v1/service/web")) == 2)
        wait_for("db's check", lambda: [one["Status"] for one in leader.get("/v1/service/db")] == ["passing"])
        self.assert_intact(leader, CHANGED_BY_CLIENT)
        self.assertEqual(Path(PLACE, "volume/runs").read_text(), "ran\n", "a finished batch job ran again")
        self.stop_tasks(leader, RUNNING)


if __name__ == "__main__":
    unittest.main(verbosity=2)
