#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests snapshot restore as described in docs/operating/backup.md. Tasks must keep running throughout."""
import json
import os
import shutil
import threading
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, Agent, job, process_start, task, wait_for
from etcd_server import Etcd
from network import from_hosts
from recommended_cluster import RecommendedCluster, SharedClusterTest
from require import require
from secure_cluster import JOB
from servers import Server

LATE_TASK = "^/bin/sleep 3601"


def run_another_job(cluster: RecommendedCluster) -> None:
    for client in cluster.run_everywhere("late", task(args=["3601"])).values():
        client.wait_processes(LATE_TASK, 1)


class RestoreTest(unittest.TestCase):
    def check_rollback(self, cluster: RecommendedCluster) -> None:
        server = cluster.leader()
        server.cli("operator", "snapshot", "save", "rollback.snap")
        run_another_job(cluster)
        # Nothing else writes variables, so only the restore can end this blocking query.
        variables = server.get("/v1/vars")
        query = f"/v1/vars?index={variables[0]['ModifyIndex']}&wait={2 * DEADLINE}s"
        answers: list[Any] = []
        waits = threading.Thread(target=lambda: answers.append(server.get(query)))
        waits.start()
        waits.join(0.2)
        self.assertEqual(answers, [])
        server.cli("operator", "snapshot", "restore", "rollback.snap")
        waits.join()
        self.assertEqual(answers, [variables])
        for client in cluster.clients:
            wait_for("the task that the snapshot lacks ends", lambda: not client.find_processes(LATE_TASK))
        self.assertEqual([one["ID"] for one in server.get("/v1/jobs")], [JOB])
        cluster.assert_intact()
        run_another_job(cluster)


class WithRaft(RestoreTest, SharedClusterTest):
    def test_restore_rolls_back_a_running_cluster(self) -> None:
        self.check_rollback(self.cluster)

    def test_restore_after_losing_all_servers(self) -> None:
        cluster, client = self.cluster, self.cluster.clients[0]
        saved, damaged = f"{client.dir}/backup.snap", f"{client.dir}/damaged.snap"
        Path(client.dir, "passphrase").write_text("three plain words")
        passphrase = f"-passphrase-file={client.dir}/passphrase"
        said = cluster.followers()[0].cli("operator", "snapshot", "save", passphrase, saved).stdout
        self.assertIn(f"State file written to {saved}", said)
        self.assertIn("root keys", said)
        self.assertEqual(os.stat(saved).st_mode & 0o777, 0o600)
        index = json.loads(client.cli("operator", "snapshot", "inspect", "-json", saved).stdout)["Meta"]["Index"]
        state = json.loads(client.cli("operator", "snapshot", "state", "-filter", f'ID == "{JOB}"', saved).stdout)
        self.assertEqual([one["ID"] for one in state["Job"]], [JOB])

        token = cluster.erase_servers()
        first = cluster.prepare_restore()
        self.assertEqual(first.get("/v1/jobs"), [])
        whole = Path(saved).read_bytes()
        half = len(whole) // 2
        other = whole[:half] + bytes([whole[half] ^ 1]) + whole[half + 1:]
        for bad in (whole[:-100], other, b"no archive", b""):
            Path(damaged).write_bytes(bad)
            self.assertEqual(first.cli("operator", "snapshot", "restore", passphrase, damaged, ok=False).returncode, 1)
        self.assertEqual(first.get("/v1/jobs"), [])

        self.assertEqual(first.cli("operator", "snapshot", "restore", passphrase, saved).stdout, "Snapshot Restored\n")
        cluster.finish_restore(token)
        for server in cluster.servers:
            wait_for("each server has the state", lambda: server.knows(JOB))
        run_another_job(cluster)
        self.assertGreater(first.get("/v1/job/late")["CreateIndex"], index)
        cluster.assert_intact()

        for server in cluster.servers:  # the restored state must survive a restart
            server.kill9()
            server.launch()
        self.assertEqual({one["ID"] for one in cluster.leader().get("/v1/jobs")}, {JOB, "late"})
        cluster.assert_intact()


class WithEtcd(RestoreTest):
    def test_restore_rolls_back_a_running_cluster(self) -> None:
        with RecommendedCluster() as cluster, Etcd() as etcd:
            self.check_rollback(cluster.start(from_hosts(etcd.log_block())))


class WithoutClusterCa(unittest.TestCase):
    def test_a_client_waits_for_the_restore_of_a_snapshot_without_root_keys(self) -> None:
        """The cluster CA would keep the client away from the empty server, and would need the root keys."""
        require(os.geteuid() == 0, "needs root")
        server = Server("a")
        self.addCleanup(server.destroy)
        server.start(ready=False)
        client = self.enterContext(Agent(server=False, servers=[server.rpc_address]))
        server.run_job(job("early", [task()]))
        server.wait_running("early", 1)
        pid, = client.wait_processes("^/bin/sleep 3600", 1)
        began = process_start(pid)
        server.cli("operator", "snapshot", "save", saved := f"{client.dir}/backup.snap")
        server.kill9()
        shutil.rmtree(f"{server.data_dir}/server")
        server.start(ready=False)
        wait_for("the empty server rejects the client", lambda: "servers do not know this node" in client.log())
        self.assertEqual(server.cli("operator", "snapshot", "restore", saved).stdout, "Snapshot Restored\n")
        server.run_job(job("late", [task(args=["3601"])]))
        client.wait_processes(LATE_TASK, 1)
        self.assertEqual(process_start(pid), began)


if __name__ == "__main__":
    unittest.main(verbosity=2)
