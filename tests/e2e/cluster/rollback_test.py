# SPDX-License-Identifier: Apache-2.0
"""rollback_test.py OLD_BINARY: follows docs/operating/upgrades.md on a `cluster init` cluster of the previous release,
with containers, a bridge, a gang and a half-finished array. tests/long/releases.py starts this test."""
import re
import shutil
import sys
import unittest
from pathlib import Path

from drover import job, process_start, task, wait_for
from image_builder import busybox_image
from machine_agent import MachineAgent
from recommended_cluster import RecommendedCluster
from require import BUILD, SOURCE

# The build's feature level, which a release may share with the previous one.
NEW_LEVEL = int(re.findall(r"kFeatureLevel = (\d+)", Path(SOURCE, "lib/model/feature_level.h").read_text())[0])
INDEXES = 8
# Each start is recorded. An index ends once the test has created its gate.
WORK = "echo $NOMAD_ALLOC_NAME >>{0}/starts; until [ -e {0}/$NOMAD_JOB_ID-$NOMAD_ALLOC_INDEX ]; do sleep 0.2; done"
CONTAINERS = "^/bin/sleep 3620"


def levels(server: MachineAgent) -> tuple[int, int]:
    """Returns the feature level in use, and the highest that the server supports."""
    tags = server.get("/v1/agent/members")["Members"][0]["Tags"]
    return int(tags["feature_level_in_use"]), int(tags["feature_level"])


class Rollback(unittest.TestCase):
    old = ""  # the directory with bin/drover

    def setUp(self) -> None:
        cluster = self.cluster = self.enterContext(RecommendedCluster())
        for agent in cluster.agents:
            agent.machine.ok(f"mount --bind {self.old} /var/lib/opt")
            shutil.copytree("/etc/containers", agent.machine.root / "etc/containers")
            agent.add_config('client { options = { "driver.allowlist" = "raw_exec,oci" } }')
        cluster.start('heartbeat_grace = "1h"')
        leader = cluster.leader()
        self.level, self.work, self.finished = levels(leader)[0], leader.machine.root, 0
        (self.work / "image.tar").write_bytes(busybox_image().archive("busybox:1"))
        for client in cluster.clients:
            client.cli("image", "import", str(self.work / "image.tar"))
        container = task(driver="oci", args=["3620"])
        container["Config"]["image"] = "busybox:1"
        leader.run_job(job("web", [container], count=2, Networks=[{"Mode": "bridge"}]))
        work = [task(command="/bin/sh", args=["-c", WORK.format(self.work)])]
        leader.run_job(job("gang", work, "batch", count=2, Gang="all"))
        leader.run_job(job("array", work, "batch", count=INDEXES, MaxConcurrent=2))
        for name in ("web", "gang", "array"):
            leader.wait_running(name, 2)
        self.processes = wait_for("the containers", lambda: len(found := self.containers()) == 2 and found)
        self.make_progress()

    def containers(self) -> dict[int, int | None]:
        return {pid: process_start(pid) for client in self.cluster.clients for pid in client.find_processes(CONTAINERS)}

    def starts(self) -> list[str]:
        return sorted((self.work / "starts").read_text().split())

    def make_progress(self) -> None:
        (self.work / f"array-{self.finished}").touch()
        self.finished += 1
        wait_for("the next index", lambda: f"array.g[{self.finished + 1}]" in self.starts())
        self.cluster.assert_intact()
        self.assertEqual(self.containers(), self.processes)

    def install(self, agents: list[MachineAgent], build: str, hold: bool = False) -> None:
        for agent in agents:
            setting = agent.machine.config / "upgrade.hcl"
            setting.unlink(missing_ok=True)
            if hold and agent in self.cluster.servers:
                setting.write_text(f"server {{ hold_feature_level = {self.level} }}")
            agent.machine.ok(f"mount --bind {build} /var/lib/opt")
            agent.stop()
            agent.start()
            wait_for("healthy servers", lambda: self.cluster.leader().get("/v1/operator/autopilot/health")["Healthy"])
        self.make_progress()

    def wait_for_new_level(self) -> None:
        for server in self.cluster.servers:
            wait_for("the new level", lambda: levels(server) == (NEW_LEVEL, NEW_LEVEL))

    def assert_work_runs_once(self) -> None:
        sizes = {"array": INDEXES, "gang": 2}
        for name, size in sizes.items():
            for index in range(size):
                (self.work / f"{name}-{index}").touch()
            self.cluster.leader().cli("job", "wait", name)
        self.assertEqual(self.starts(), [f"{name}.g[{index}]" for name, size in sizes.items() for index in range(size)])

    def test_rollback_while_the_level_is_held(self) -> None:
        servers, clients = self.cluster.servers, self.cluster.clients
        self.install(servers + clients, BUILD, hold=True)
        self.install(clients + servers, self.old)
        self.install(servers + clients, BUILD, hold=True)
        self.assertEqual({levels(server)[0] for server in servers}, {self.level})
        self.install(servers, BUILD)
        self.wait_for_new_level()
        self.make_progress()
        self.assert_work_runs_once()

    def test_rollback_from_the_backup_after_the_level_has_risen(self) -> None:
        cluster = self.cluster
        first, token = cluster.servers[0], cluster.token
        (first.machine.root / "passphrase").write_text("correct horse battery staple")
        first.cli("operator", "snapshot", "save", "-passphrase-file=passphrase", "backup.snap")
        saved_value = cluster.value
        self.install(cluster.agents, BUILD)
        self.wait_for_new_level()

        self.install(cluster.clients, self.old)
        for server in cluster.servers:
            server.stop()
            server.machine.ok("mv /var/lib/drover /var/lib/drover.new")
            server.machine.ok("mv /etc/drover.d/cluster.hcl /var/lib/drover.new/")
            server.machine.ok(f"mv {server.machine.profile} /var/lib/drover.new/")
            server.machine.ok(f"mount --bind {self.old} /var/lib/opt")
        cluster.prepare_restore().cli("operator", "snapshot", "restore", "-passphrase-file=passphrase", "backup.snap")
        cluster.finish_restore(token)
        cluster.value = saved_value
        self.make_progress()
        self.assert_work_runs_once()


if __name__ == "__main__":
    Rollback.old = str(Path(sys.argv.pop(1)).parents[1])
    unittest.main()
