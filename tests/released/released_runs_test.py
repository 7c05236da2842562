# SPDX-License-Identifier: Apache-2.0
"""Opens the data of release 1e678f71, with its run records, isolated namespace, images and installed plugin."""
import unittest
from pathlib import Path
from typing import Any

import recorded_cluster
from drover import wait_for
from recorded_cluster import SERVERS, wait_lines
from release import PLACE, Release
from servers import agree

RELEASE = Release("1e678f71")
RUNS = RELEASE.load("index.json")["runs"]
RUNNING = [alloc for alloc in RELEASE.response("allocations") if alloc["ClientStatus"] == "running"]
VOLUME = Path(PLACE, "volume")  # each batch task appends a line to the file with its job's name

# Fields that the release reported wrongly, with the value required now. A fix adds its rows and their reason.
CORRECTED: dict[str, Any] = {}

# Fields that legitimately change once the cluster runs, as regular expressions over Difference.path.
RUNNING_ALLOC = rf"(allocation_of_\w+|allocations.({'|'.join(one['ID'] for one in RUNNING)}))"
CHANGED_BY_SERVERS = [
    r"operator_scheduler_configuration.(LastContact|KnownLeader)",  # these describe the responding server
    *(f"cluster_machines.{one['ID']}.Status" for one in RELEASE.response("cluster_machines")
      if one["Status"] == "alive"),  # from gossip
]
CHANGED_BY_RESTORE = [
    *recorded_cluster.changed_by_restore(RUNNING_ALLOC, blocked_eval="none"),
    *(rf"{name}\..*" for name in RELEASE.load("index.json")["changed_by_a_restore"]),
    "operator_scheduler_configuration.Index",
    "(jobs.sweep.JobSummary|job_sweep_summary).Summary.g.Queued",  # the release itself recounts it
]


def alloc_data(job_id: str) -> Path:
    return Path(PLACE, "client/alloc", next(one["ID"] for one in RUNNING if one["JobID"] == job_id), "alloc/data")


class ReleasedRuns(recorded_cluster.EnrolledCases):
    release, corrected, changed_by_servers = RELEASE, CORRECTED, CHANGED_BY_SERVERS
    appended: list[str] = []

    def test_snapshot_restores_into_a_new_cluster(self) -> None:
        server, _ = self.restore_into_new_cluster()
        self.assert_intact(server, CHANGED_BY_RESTORE)
        self.assert_credentials_work(server)

    def test_client_restarts_its_tasks_and_runs_continue(self) -> None:
        RELEASE.extract(PLACE)
        # The tasks must write these again: a rendered variable, the named volume's content, and the gang's ranks.
        outputs = {path: path.read_text() for path in Path(PLACE).glob("client/alloc/*/alloc/data/*")}
        self.assertCountEqual([text.strip() for text in outputs.values()],
                              ["hello", "from the image", *self.index["ranks"]])
        outputs[alloc_data("named") / "named"] = "written later"
        for path in outputs:
            path.unlink()
        leader = agree([self.start(name) for name in SERVERS])
        client, removed = self.start("client"), self.start("removed")
        cli = leader.cli

        for path, text in outputs.items():
            wait_lines(path, text.splitlines())
        wait_lines(alloc_data("guest") / "starts", ["start", "start"])
        wait_lines(VOLUME / "own", ["ran", "ran"])
        wait_for("fragile's end", lambda: leader.get("/v1/run/fragile")["Status"] == "interrupted")
        self.assertEqual([one for one in RELEASE.compare("client_images", client.get("/v1/client/images"))
                          if not one.path.endswith(".LastUsed")], [])
        for name, code in self.index["exit_codes"].items():
            self.assertEqual(cli("job", "wait", "-namespace=vision", RUNS[name], ok=False).returncode, code, name)
        good, = leader.get(f"/v1/job/{RUNS['good']}/allocations?namespace=vision")
        self.assertEqual(cli("alloc", "logs", "-namespace=vision", good["ID"]).stdout,
                         (VOLUME / "good.log").read_text())

        (VOLUME / "go").touch()
        cli("job", "wait", "ring")
        wait_lines(VOLUME / "sweep", ["0", "1", "4"])
        self.assertFalse((VOLUME / "held").exists())
        for name in ("held", "sweep"):
            cli("job", "release", name)
            wait_for(f"the end of {name}", lambda: leader.get(f"/v1/run/{name}")["Ended"])
        cli("job", "retry", "-namespace=vision", RUNS["mixed"])
        cli("job", "wait", "-namespace=vision", RUNS["mixed"])
        for name, lines in {"sweep": "0 1 2 4", "held": "ran", "mixed": "0 1 1 2", "fragile": "ran"}.items():
            self.assertCountEqual((VOLUME / name).read_text().split(), lines.split(), name)

        wait_for("the refusal", lambda: "was removed" in Path(removed.data_dir, "agent.log").read_text())
        self.assertEqual([one["ID"] for one in leader.get("/v1/nodes") if one["Status"] == "ready"],
                         [self.index["node"]])
        self.stop_tasks(leader, RUNNING)
        wait_for("the network's removal", lambda: not list(Path(PLACE).glob("client/client/netns/*.json")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
