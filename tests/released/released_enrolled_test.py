# SPDX-License-Identifier: Apache-2.0
"""Opens the data of release eb9e835e, whose cluster was set up by `cluster init` and `join`, and restores its snapshot
into a new cluster."""
import subprocess
import time
import unittest
from datetime import datetime
from pathlib import Path
from typing import Any

import recorded_cluster
from drover import DROVER, ApiError, job, task, wait_for
from enrollment import new_machine
from recorded_cluster import FINGERPRINTED, NODE, SERVERS
from release import PLACE, Release
from servers import agree
from token_agent import TokenAgent

RELEASE = Release("eb9e835e")
SECRETS = RELEASE.load("index.json")["secrets"]
RUNNING = [alloc for alloc in RELEASE.response("allocations") if alloc["ClientStatus"] == "running"]
VOLUME = Path(PLACE, "volume")  # each batch task appends a line to the file with its job's name

# Fields that the release reported wrongly, with the value required now. A fix adds its rows and their reason.
CORRECTED: dict[str, Any] = {}
ACTIVE_CA, OLD_CA = RELEASE.response("cluster_ca")["Authorities"]
if time.time() > datetime.fromisoformat(OLD_CA["RetireTime"]).timestamp():
    CORRECTED["cluster_ca.TrustBundle"] = ACTIVE_CA["Certificate"]

# Fields that legitimately change once the cluster runs, as regular expressions over Difference.path.
RUNNING_ALLOC = rf"(allocation_of_gang|allocations.({'|'.join(one['ID'] for one in RUNNING)}))"
BLOCKED_EVAL = "evaluations.adabca0d-3de8-4ca2-9ccd-109ab87beab6"
CHANGED_BY_SERVERS = [
    rf"{BLOCKED_EVAL}.(ModifyIndex|ModifyTime|SnapshotIndex)",  # a new leader retries the blocked evaluation
    r"usage_\w+(.Rows.0)?.End",  # a report ends no later than the present
    r"operator_scheduler_configuration.(LastContact|KnownLeader)",  # these describe the responding server
]
CHANGED_BY_RESTORE = [
    *recorded_cluster.changed_by_restore(RUNNING_ALLOC, BLOCKED_EVAL),
    "operator_scheduler_configuration.Index",
    # The lost servers are no longer enrolled.
    *(f"cluster_machines.{one['ID']}" for one in RELEASE.response("cluster_machines") if one["Role"] == "server"),
]
CHANGED_BY_CLIENT = [
    # Tasks restart and register their services again.
    rf"{RUNNING_ALLOC}.(ModifyIndex|ModifyTime|TaskStates.t.(LastRestart|Restarts|StartedAt))",
    *(f"(jobs.{one['JobID']}.JobSummary|job_{one['JobID']}_summary).ModifyIndex" for one in RUNNING),
    r"service_web.[\w-]+.(CreateIndex|ModifyIndex)",
    *FINGERPRINTED,
    rf"{NODE}.Drivers.oci.Attributes.driver.oci.runtime",
    rf"{BLOCKED_EVAL}.ClassEligibility.v1:\d+",
]
# Lists that may gain items. Their recorded items are still compared.
APPENDED = [r"evaluations.[\w-]+", rf"{RUNNING_ALLOC}.TaskStates.t.Events.\d+"]


class ReleasedEnrolledCluster(recorded_cluster.EnrolledCases):
    release, corrected, changed_by_servers, appended = RELEASE, CORRECTED, CHANGED_BY_SERVERS, APPENDED

    def assert_credentials_work(self, server: TokenAgent) -> None:
        super().assert_credentials_work(server)

        def enroll(**fields: str) -> int:
            return server.status("PUT", "/v1/cluster/enroll", new_machine() | fields, token="")
        self.assertEqual(enroll(Token=SECRETS["join_used_up"]), 403)
        self.assertEqual(enroll(Token=SECRETS["join_revoked"]), 403)
        self.assertEqual(enroll(NodeID=SECRETS["removed_id"], SecretID=SECRETS["removed_secret"]), 403)
        if not self.has_expired("cluster_tokens"):
            self.assertEqual(enroll(Token=SECRETS["join_client"]), 200)

    def test_profile_gossip_key_and_admission_policies_work(self) -> None:
        for prefix in ("server", "home"):
            RELEASE.extract(PLACE, prefix)
        leader = agree([self.start(name) for name in SERVERS])
        self.assertIn(self.index["gossip_key"], subprocess.check_output(
            [DROVER, "operator", "gossip", "keyring", "list"], env={"HOME": f"{PLACE}/home"}, text=True))
        with self.assertRaisesRegex(ApiError, "9000 MB is too much"):
            leader.run_job(job("huge", [task(Resources={"MemoryMB": 9000})]))
        with self.assertRaisesRegex(ApiError, "the priority is too high"):
            leader.run_job(job("urgent", [task()]) | {"Priority": 90})
        self.assertIn("name an owner", leader.put("/v1/jobs", {"Job": job("nameless", [task()])})["Warnings"])

    def test_servers_get_certificates_that_name_their_machines(self) -> None:
        RELEASE.extract(PLACE, "server")
        leader = agree([self.start(name) for name in SERVERS])
        enrolled = {one["ID"] for one in RELEASE.response("cluster_machines") if one["Role"] == "server"}
        wait_for("all servers have renewed", lambda: enrolled == {
            member["Tags"].get("machine", "").split(".")[0] for member in leader.get("/v1/agent/members")["Members"]})

    def test_snapshot_restores_into_a_new_cluster(self) -> None:
        server, own = self.restore_into_new_cluster()
        self.assert_intact(server, [*CHANGED_BY_RESTORE, f"cluster_machines.{own['ID']}"])
        self.assert_credentials_work(server)

    def test_client_restarts_its_tasks_and_the_queue_continues(self) -> None:
        # None of the recorded tasks' processes exist, as after a reboot.
        RELEASE.extract(PLACE)
        # The tasks must write these again: a rendered variable, the image's content, and the ranks of the gang.
        outputs = {path: path.read_text() for path in Path(PLACE).glob("client/alloc/*/alloc/data/*")}
        self.assertCountEqual([text.strip() for text in outputs.values()],
                              ["hello", "upper whiteout", *self.index["ranks"].values()])
        for path in outputs:
            path.unlink()
        leader = agree([self.start(name) for name in SERVERS])
        self.start("client")
        for alloc in RUNNING:
            self.wait_restarted(leader, alloc)
        for path, text in outputs.items():
            wait_for(f"{path} has {text!r}", lambda: path.read_text() == text)
        wait_for("web's service", lambda: leader.get("/v1/service/web"))
        wait_for("the recorded queue", lambda: self.index["queue"] == {
            one["JobID"]: one["Reason"] for one in leader.get("/v1/queue?namespace=*")["Jobs"]})
        self.assert_intact(leader, CHANGED_BY_CLIENT)

        (VOLUME / "go").touch()  # ends the job "prepare" and the elements of "sweep"
        for name in ("prepare", "train", "rescue", "sweep"):
            wait_for(f"{name} ends", lambda: leader.get(f"/v1/job/{name}?namespace=vision")["Status"] == "dead")
        self.assertEqual({path.name: sorted(path.read_text().split()) for path in VOLUME.iterdir()},
                         {"go": [], "once": ["ran"], "met": ["ran"], "train": ["ran"], "sweep": ["0", "1", "2", "3"]})
        self.stop_tasks(leader, RUNNING)


if __name__ == "__main__":
    unittest.main(verbosity=2)
