#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Scheduler workers on the followers of real clusters, with both log engines."""
import contextlib
import signal
import unittest
from typing import Sequence

from drover import ApiError, job, task, wait_for
from etcd_server import Etcd
from secure_cluster import secure_cluster
from servers import Server, agree

CONFIG = "/v1/agent/schedulers/config"
NO_BATCH = 'num_schedulers = 3\nenabled_schedulers = ["service", "_core"]\n'


def enable_batch(server: Server) -> None:
    server.put(CONFIG, {"num_schedulers": 2, "enabled_schedulers": ["batch"]})


def batch_plans(server: Server) -> int:
    return sum(sample["Count"] for sample in server.get("/v1/metrics")["Samples"]
               if sample["Name"].endswith("invoke_scheduler_batch"))


def submit(server: Server, name: str) -> str:
    return str(server.put("/v1/jobs", {"Job": job(name, [task(args=["3601"])], "batch")})["EvalID"])


def wait_complete(server: Server, eval_id: str) -> None:
    wait_for("a complete evaluation", lambda: server.get(f"/v1/evaluation/{eval_id}")["Status"] == "complete")


class FollowerWorkers(unittest.TestCase):
    def check_followers_schedule(self, servers: Sequence[Server]) -> None:
        leader = agree(list(servers))
        first, second = (server for server in servers if server is not leader)
        self.assertEqual(first.get(CONFIG), {"server_id": f"{first.name}.global", "num_schedulers": 3,
                                             "enabled_schedulers": ["service", "_core"]})
        eval_id = submit(leader, "one")
        enable_batch(first)
        wait_complete(leader, eval_id)
        self.assertEqual([batch_plans(server) > 0 for server in (leader, first, second)], [False, True, False])

        # A frozen follower's open Dequeue call gets the evaluation, and holds it until the lease expires.
        first.process.send_signal(signal.SIGSTOP)
        try:
            eval_id = submit(leader, "two")
            enable_batch(second)
            wait_complete(leader, eval_id)
        finally:
            first.process.send_signal(signal.SIGCONT)
        self.assertEqual([batch_plans(server) > 0 for server in (leader, second)], [False, True])

    def test_with_raft_tls_and_acls(self) -> None:
        with secure_cluster(server_config=NO_BATCH) as cluster:
            self.check_followers_schedule(cluster.servers)
            for name in ("one", "two"):
                cluster.client.wait_running(name, 1)
                self.assertEqual(len(cluster.client.allocs(name)), 1)
            with self.assertRaisesRegex(ApiError, "not a server"):
                cluster.client.get(CONFIG)

    def test_with_etcd(self) -> None:
        with Etcd() as etcd, contextlib.ExitStack() as stack:
            servers = [Server(name, more=NO_BATCH + etcd.log_block()) for name in ("a", "b", "c")]
            for server in servers:
                stack.push(server)
                server.start(ready=False)
            self.check_followers_schedule(servers)


if __name__ == "__main__":
    unittest.main()
