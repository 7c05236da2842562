#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Restores a snapshot of a cluster whose jobs have changed since. tests/sim/cluster/restores_test.cpp has the rules."""
import json
import unittest
from pathlib import Path
from typing import Any, Callable, Optional

from drover import job, task, wait_for
from etcd_server import Etcd
from machine_agent import MachineAgent
from network import from_hosts
from recommended_cluster import RecommendedCluster

STICKY = {"SizeMB": 110, "Sticky": True}
SERVICES = ("updated", "stopped", "moved", "inplace")


class RestoreCase(unittest.TestCase):
    def start(self, clients: int, etcd: bool = False) -> None:
        self.cluster = self.enterContext(RecommendedCluster(servers=1, clients=clients))
        self.etcd = self.enterContext(Etcd()) if etcd else None
        self.cluster.start(from_hosts(self.etcd.log_block()) if self.etcd else "")
        self.server: MachineAgent = self.cluster.servers[0]
        self.client: MachineAgent = self.cluster.clients[0]
        self.dir = Path(self.client.dir)
        (self.dir / "passphrase").write_text("three plain words")

    def snapshot(self, *args: str, ok: bool = True) -> Any:
        return self.server.cli("operator", "snapshot", *args, f"-passphrase-file={self.dir}/passphrase",
                               f"{self.dir}/backup.snap", ok=ok)

    def submit(self, name: str, script: str, **group: Any) -> None:
        pinned = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": self.client.name}]
        self.server.run_job(job(name, [task(command="/bin/sh", args=["-c", script])], Constraints=pinned, **group))

    def service(self, name: str, version: int, **group: Any) -> None:
        """Runs a task that appends its version to a file on its sticky disk."""
        script = f"echo {version} >>$NOMAD_ALLOC_DIR/data/starts; sleep 3000; : {name}-v{version}"
        self.submit(name, script, EphemeralDisk=STICKY, **group)
        self.process(name, version)

    def process(self, name: str, version: int) -> int:
        return int(self.client.wait_processes(f"^/bin/sh .*: {name}-v{version}", 1)[0])

    def wait_gone(self, name: str) -> None:
        wait_for(f"{name} ends", lambda: not self.client.find_processes(f"^/bin/sh .*: {name}"))

    def wait_starts(self, name: str, expected: str) -> None:
        def starts() -> list[str]:
            running = [one["ID"] for one in self.server.allocs(name) if one["ClientStatus"] == "running"]
            return [Path(self.client.alloc_dir(one), "alloc/data/starts").read_text() for one in running]
        wait_for(f"the disk of {name} has {expected!r}", lambda: starts() == [expected])

    def problems(self) -> set[tuple[str, str]]:
        listed = json.loads(self.server.cli("health", "-json", ok=False).stdout)["Problems"]
        return {(one["Kind"], one["Subject"]) for one in listed}

    def save_and_change(self, save: Optional[Callable[[], object]] = None) -> None:
        for name in SERVICES:
            self.service(name, 1)
        self.submit("array", f"until [ -e {self.dir}/go ]; do sleep 0.2; done; echo ran >>{self.dir}/runs",
                    kind="batch", count=2, MaxConcurrent=1)
        self.submit("killed", "sleep 3000; : killed-v1", kind="batch")
        for name in (*SERVICES, "array", "killed"):
            self.server.wait_running(name, 1)
        (save or (lambda: self.snapshot("save")))()

        saved_value = self.cluster.value
        self.cluster.write_variable("after the snapshot")
        self.cluster.wait_rendered()
        self.cluster.value = saved_value
        (self.dir / "go").touch()
        self.service("updated", 2)
        self.service("later", 1)
        self.server.put(f"/v1/allocation/{self.server.allocs('moved')[0]['ID']}/stop")
        self.wait_starts("moved", "1\n1\n")
        self.server.wait_status("array", "complete", 2)
        for name in ("stopped", "killed"):
            self.server.delete(f"/v1/job/{name}")
            self.server.wait_status(name, "complete")
        self.server.put("/v1/volume/host/create", {"Volume": {
            "Name": "data", "PluginID": "mkdir", "NodeID": self.server.allocs("moved")[0]["NodeID"],
            "RequestedCapabilities": [{"AttachmentMode": "file-system", "AccessMode": "single-node-writer"}]}})
        self.service("inplace", 1, ShutdownDelay=1)
        wait_for("the in-place update", lambda: self.server.allocs("inplace")[0]["JobVersion"] == 1)
        self.untouched = {name: self.process(name, 1) for name in ("moved", "inplace")}

    def new_run_number(self) -> int:
        self.submit("numbered", "true", kind="batch")
        return int(self.server.get("/v1/run/numbered")["Number"])

    def lose_servers(self) -> str:
        token = self.cluster.erase_servers()
        if self.etcd:
            self.etcd.control("del", "--prefix", "")
        self.cluster.prepare_restore()
        return token

    def restore_on_new_server(self, token: str) -> None:
        self.assertIn("token is not in the snapshot", self.snapshot("restore").stderr)
        self.cluster.use_token(token)
        self.cluster.init()

    def check_services(self) -> None:
        self.wait_starts("updated", "1\n2\n1\n")
        self.wait_starts("stopped", "1\n1\n")
        self.wait_starts("moved", "1\n1\n")
        self.wait_gone("updated-v2")
        self.wait_gone("later")
        self.assertEqual({name: self.process(name, 1) for name in self.untouched}, self.untouched)
        self.assertEqual([(one["Name"], one["State"]) for one in self.server.get("/v1/volumes?type=host")],
                         [("data", "ready")])

    def check_batch_and_later_changes(self) -> None:
        self.process("killed", 1)
        wait_for("the array is finished", lambda: self.server.get("/v1/job/array")["Status"] == "dead")
        self.assertEqual((self.dir / "runs").read_text(), "ran\n" * 2)
        self.server.delete("/v1/job/inplace")
        self.wait_gone("inplace")

        self.client.kill9()
        self.client.start()
        self.client.put("/v1/client/gc")
        self.assertIn(("disk-kept", self.client.name), self.problems())
        self.assertRegex(self.server.cli("operator", "snapshot", "status").stdout, r"later.g\[0\] +client-1 +true")
        self.service("later", 2)
        self.wait_starts("later", "1\n2\n")

    def check_running_cluster(self) -> None:
        self.save_and_change()
        preview = self.snapshot("restore", "-dry-run").stdout
        for row in ("stop job later", "start job stopped", "change job updated", "may.repeat job killed",
                    "keep disk later", "keep volume data", "change variable nomad/jobs/app"):
            self.assertRegex(preview, "{} +{} +default +{}".format(*row.split()))
        self.assertNotRegex(preview, "array|moved")
        self.assertEqual(self.server.get("/v1/job/updated")["Version"], 1)
        self.snapshot("restore")
        self.cluster.wait_rendered()
        self.check_services()
        self.snapshot("restore")  # a repeated restore restarts nothing
        self.cluster.assert_intact()
        self.check_services()
        self.check_batch_and_later_changes()

    def check_lost_servers(self) -> None:
        self.save_and_change()
        self.service("moved", 1, ShutdownDelay=1)
        wait_for("the in-place update", lambda: 1 in [one["JobVersion"] for one in self.server.allocs("moved")])
        lost_number = self.new_run_number()
        missing = self.cluster.clients[1]
        missing.kill9()
        self.restore_on_new_server(self.lose_servers())
        self.check_services()
        self.assertGreater(self.new_run_number(), lost_number)
        self.assertIn(("node-missing", missing.name), self.problems())
        self.assertRegex(self.server.cli("operator", "snapshot", "status").stdout,
                         f"Missing nodes\n.*\n.*{missing.name}(?s:.*)drover cluster join")
        self.assertIn(missing.name, self.server.cli("operator", "snapshot", "finish", stdin="n\n").stdout)
        self.assertEqual(sorted(one["ClientStatus"] for one in self.server.allocs("app")), ["pending", "running"])
        self.service("meanwhile", 1)
        self.server.cli("operator", "snapshot", "finish", "-yes")
        self.assertIn(("node-down", missing.name), self.problems())
        self.check_batch_and_later_changes()


class WithRaft(RestoreCase):
    def test_a_running_cluster_converges(self) -> None:
        self.start(clients=1)
        self.check_running_cluster()

    def test_an_older_copy_of_the_only_server_is_treated_as_a_restore(self) -> None:
        self.start(clients=1)
        state = f"{self.server.data_dir}/server"

        def copy() -> None:
            self.server.stop()
            self.server.machine.ok(f"cp -a {state} copy")
            self.server.start()
        self.save_and_change(copy)
        self.client.kill9()  # so that the server must notice the rollback by itself
        self.server.stop()
        self.server.machine.ok(f"rm -r {state}")
        self.server.machine.ok(f"cp -a copy {state}")
        config = self.server.cluster_config
        config.write_text(config.read_text().replace("bootstrap_expect = 0", "bootstrap_expect = 1"))
        self.server.start()
        self.assertIn(("node-missing", self.client.name), self.problems())
        self.client.launch()
        self.cluster.wait_rendered()
        self.check_services()
        self.check_batch_and_later_changes()

    def test_new_servers_learn_from_the_nodes(self) -> None:
        self.start(clients=2)
        self.check_lost_servers()


class RareRestores(RestoreCase):
    def test_a_running_cluster_converges_with_etcd(self) -> None:
        self.start(clients=1, etcd=True)
        self.check_running_cluster()

    def test_new_servers_learn_from_the_nodes_with_etcd(self) -> None:
        self.start(clients=2, etcd=True)
        self.check_lost_servers()

    def test_a_rollback_of_etcd_is_treated_as_a_restore(self) -> None:
        self.start(clients=1, etcd=True)
        assert self.etcd
        etcd, backup = self.etcd, f"{self.etcd.dir}/backup"
        self.save_and_change(lambda: etcd.control("snapshot", "save", backup))
        self.client.kill9()  # so that the server must notice the rollback by itself
        etcd.restore(backup)
        wait_for("the restore", lambda: ("node-missing", self.client.name) in self.problems(), every=0.5)
        self.client.launch()
        self.cluster.wait_rendered()
        self.check_services()
        self.check_batch_and_later_changes()

    def test_a_stopped_server_accepts_a_rollback_of_etcd(self) -> None:
        self.start(clients=1, etcd=True)
        assert self.etcd
        self.etcd.control("snapshot", "save", backup := f"{self.etcd.dir}/backup")
        self.client.kill9()
        self.server.stop()
        self.etcd.restore(backup)
        Path(self.server.data_dir, "server/etcd-applied").unlink()
        self.server.start()
        self.assertIn(("node-missing", self.client.name), self.problems())
        self.client.launch()
        self.cluster.wait_healthy()
        self.cluster.assert_intact()

    def test_a_stopped_client_follows_repeated_losses(self) -> None:
        self.start(clients=1)
        self.save_and_change()
        for _ in range(2):
            self.client.kill9()
            self.restore_on_new_server(self.lose_servers())
            self.client.launch()
            self.check_services()
        self.cluster.wait_rendered()
        self.check_batch_and_later_changes()


if __name__ == "__main__":
    unittest.main(verbosity=2)
