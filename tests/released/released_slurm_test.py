# SPDX-License-Identifier: Apache-2.0
"""Opens the data of release e356be77, with numbered runs, Slurm's commands, released GPUs and unfinished updates."""
import gzip
import re
import subprocess
import unittest
from datetime import datetime
from pathlib import Path
from typing import Any, Sequence

import recorded_cluster
from drover import DEADLINE, job, task, wait_for
from recorded_cluster import SERVERS, wait_lines
from release import PLACE, Release
from servers import agree

RELEASE = Release("e356be77")
INDEX = RELEASE.load("index.json")
RUNS, SECRETS = INDEX["runs"], INDEX["secrets"]
ENVIRONMENT = SECRETS["environment"]
RUNNING = [alloc for alloc in RELEASE.response("allocations") if alloc["ClientStatus"] == "running"]
VOLUME = Path(PLACE, "volume")  # tasks append a line to the file with their job's name, or to "once"

# Fields that the release reported wrongly, with the value required now. A fix adds its rows and their reason.
CORRECTED: dict[str, Any] = {}

# Fields that legitimately change once the cluster runs, as regular expressions over Difference.path.
RUNNING_ALLOC = rf"(allocation_of_again|allocations.({'|'.join(one['ID'] for one in RUNNING)}))"
CHANGED_BY_SERVERS: list[str] = []
CHANGED_BY_RESTORE = [
    *recorded_cluster.changed_by_restore(RUNNING_ALLOC, blocked_eval="none"),
    *(rf"{name}\..*" for name in INDEX["changed_by_a_restore"]),
    # The unfinished update gets a new deadline.
    rf"(deployment_of_web|deployments.{RELEASE.response('deployment_of_web')['ID']})"
    r".(ModifyIndex|ModifyTime|TaskGroups.g.RequireProgressBy)",
    f"(jobs.{RUNS['sweep']}.JobSummary|job_sweep_summary).Summary.run.Queued",  # the release itself recounts it
]


def sweep_lines(*values: int) -> list[str]:
    """Returns what `sweep` writes: the value, a variable and a function of the submitter, its umask and its user."""
    return [f"{value} {ENVIRONMENT} function 0027 2001" for value in values]


def corrected_times(recorded: str, found: str) -> str:
    """Corrects the release's sacct. It gave the elements of a collected array the times of the whole array, and counted
    from a job's placement instead of its command's start, which here is at most a second later."""
    heading, *lines = recorded.splitlines()
    names = heading.split("|")
    rows = [heading]
    for line, found_line in zip(lines, found.splitlines()[1:], strict=True):
        row, now = (dict(zip(names, one.split("|"), strict=True)) for one in (line, found_line))
        if row["JobName"] == "collected":
            row |= dict.fromkeys(("Start", "End", "ElapsedRaw", "TotalCPU"), "")
        elif row["Start"] != "Unknown":
            later = datetime.fromisoformat(now["Start"]) - datetime.fromisoformat(row["Start"])
            if later.total_seconds() in (0, 1) and int(row["ElapsedRaw"]) - int(now["ElapsedRaw"]) in (0, 1):
                row |= {"Start": now["Start"], "ElapsedRaw": now["ElapsedRaw"]}
        rows.append("|".join(row.values()))
    return "\n".join(rows) + "\n"


def run_record(server: Any, name: str) -> Any:
    return server.get(f"/v1/run/{INDEX['numbers'][name]}?namespace=lab")


def wait_status(server: Any, name: str, status: str) -> None:
    wait_for(f"{name} is {status}", lambda: run_record(server, name)["Status"] == status)


def gpus(server: Any) -> dict[str, str]:
    """Returns why each GPU is unhealthy, or an empty string."""
    group, = server.get(f"/v1/node/{INDEX['node']}")["NodeResources"]["Devices"]
    return {one["ID"]: "" if one["Healthy"] else one["HealthDescription"] for one in group["Instances"]}


class ReleasedSlurm(recorded_cluster.EnrolledCases):
    release, corrected, changed_by_servers = RELEASE, CORRECTED, CHANGED_BY_SERVERS
    appended: list[str] = []
    tmpfs_name = "released"

    def assert_intact(self, server: Any, changing: Sequence[str] = ()) -> None:
        super().assert_intact(server, changing)
        server.env.update(TZ="UTC")
        for name, command in INDEX["commands"].items():
            found = server.cli("slurm", *command, token=SECRETS["alice"]).stdout
            recorded = (RELEASE.directory / f"answers/{name}.txt").read_text()
            self.assertEqual(found, corrected_times(recorded, found) if name == "sacct_ended" else recorded, name)
        for name, code in INDEX["exit_codes"].items():
            self.assertEqual(server.cli("job", "wait", "-namespace=lab", RUNS[name], ok=False).returncode, code, name)

    def assert_new_run_has_a_new_number(self, server: Any) -> None:
        server.run_job(job("new", [task(args=["0"])], "batch"))
        self.assertGreater(server.get("/v1/run/new")["Number"], INDEX["last_number"])

    def assert_held_runs_after_its_release(self, server: Any) -> None:
        self.assertEqual(run_record(server, "held")["Status"], "held")
        self.assertEqual(server.get(f"/v1/job/{RUNS['held']}/allocations?namespace=lab"), [])
        server.cli("job", "release", "-namespace=lab", RUNS["held"])
        wait_status(server, "held", "succeeded")
        wait_lines(VOLUME / "held", [ENVIRONMENT])

    def assert_former_server_cannot_join(self, leader: Any) -> None:
        former = self.agent("former")
        self.addCleanup(former.destroy)
        self.assertEqual(Path(leader.data_dir, "server/log-id").read_text().strip(), INDEX["log"])
        created = leader.cli("cluster", "token", "create", "-role=server").stdout
        address, token = re.findall(r"drover cluster join (\S+) (\S+)", created)[0]
        done = subprocess.run([former.program, "cluster", "join", "-config-dir", former.dir, address, token],
                              user=former.user, capture_output=True, text=True, timeout=DEADLINE, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("has another Raft log", done.stderr)

    def start_client(self, leader: Any) -> None:
        """Starts the client with the mock NVML, and waits until the servers have its new fingerprint."""
        subprocess.check_call(["cc", "-shared", "-fPIC", "-include", "stdio.h", "-include", "stdlib.h",
                               "-o", "libnvidia-ml.so.1", "nvml.c"], cwd=f"{PLACE}/gpus")
        client = self.agent("client")
        self.addCleanup(client.destroy)
        client.start(ready=False, env={"LD_LIBRARY_PATH": f"{PLACE}/gpus"})
        instance = RELEASE.response("node")["Attributes"]["unique.drover.instance"]
        wait_for("the registration", lambda: instance != leader.get(
            f"/v1/node/{INDEX['node']}")["Attributes"]["unique.drover.instance"])

    def test_environments_are_encrypted(self) -> None:
        RELEASE.extract(PLACE)
        stored = [path for path in Path(PLACE).glob("*/**/*") if path.is_file()]
        self.assertCountEqual([path for path in stored if ENVIRONMENT.encode() in path.read_bytes()],
                              [VOLUME / "again", VOLUME / "sweep"])
        self.assertNotIn(ENVIRONMENT.encode(), gzip.decompress((RELEASE.directory / "saved.snap").read_bytes()))
        active, = (key for key in RELEASE.response("operator_keyring_keys") if key["State"] == "active")
        self.assertLess(RELEASE.response("job_sweep")["CreateIndex"], active["CreateIndex"])

    def test_snapshot_restores_into_a_new_cluster(self) -> None:
        RELEASE.extract(PLACE, "volume")
        server, _ = self.restore_into_new_cluster(clients=1)
        self.assert_intact(server, CHANGED_BY_RESTORE)
        self.assert_credentials_work(server)
        client, = self.cluster.clients
        client.add_config(f'client {{\nhost_volume "shared" {{ path = "{VOLUME}" }}\n}}')
        client.set_up(self.cluster.init().join_client)
        server.cli("operator", "snapshot", "finish", "-yes")  # the recorded node does not return
        self.assert_new_run_has_a_new_number(server)
        server.cli("job", "wait", "new")
        self.assert_held_runs_after_its_release(server)

    def test_client_restarts_its_tasks_and_work_continues(self) -> None:
        RELEASE.extract(PLACE)
        leader = agree([self.start(name) for name in SERVERS])
        self.start_client(leader)
        self.assert_former_server_cannot_join(leader)

        wait_status(leader, "ending", "timed-out")
        wait_lines(VOLUME / "again", [f"{restarts} {ENVIRONMENT}" for restarts in range(3)])
        wait_lines(VOLUME / "sweep", sweep_lines(1, 3, 5, 5))
        wait_lines(VOLUME / "shop", ["old"] * 2)

        # Each of these waits for a step of the operator.
        self.assertEqual([why.split(";")[0] for why in gpus(leader).values()], ["released for maintenance"] * 3)
        self.assertEqual([run_record(leader, name)["Status"] for name in ("two", "after")], ["waiting"] * 2)
        self.assertEqual([alloc["JobVersion"] for alloc in leader.allocs("shop")], [0])
        self.assertEqual(leader.get("/v1/job/web/deployment")["Status"], "running")
        wait_for("db's wait", lambda: "Waiting for host volume" in str(leader.allocs("db")[0]["TaskStates"]))
        self.assertEqual((VOLUME / "db").read_text(), "ran\n")

        leader.cli("node", "gpus", "return", "-node-id", INDEX["node"])
        self.mount(f"{PLACE}/disk", "-t", "tmpfs", "disk")
        leader.cli("job", "release", "migrate")
        (VOLUME / "go").touch()

        for name in ("two", "again", "after"):
            wait_status(leader, name, "succeeded")
        self.assertRegex(gpus(leader)["GPU-2"], "no longer present")
        wait_lines(VOLUME / "two", ["GPU-0,GPU-1"])
        wait_lines(VOLUME / "after", ["ran"])
        wait_lines(VOLUME / "sweep", sweep_lines(1, 3, 5, 5, 7, 11))
        wait_lines(VOLUME / "db", ["ran"] * 2)
        wait_lines(VOLUME / "shop", ["old", "old", "new"])
        wait_for("web's new replicas", lambda: (VOLUME / "web").read_text().count("new") == 3)
        wait_for("web's update", lambda: leader.get("/v1/job/web/deployment")["Status"] == "successful")
        self.assert_held_runs_after_its_release(leader)
        self.assert_new_run_has_a_new_number(leader)
        self.assertCountEqual((VOLUME / "once").read_text().split(), INDEX["ran_once"])
        self.stop_tasks(leader, RUNNING)


if __name__ == "__main__":
    unittest.main(verbosity=2)
