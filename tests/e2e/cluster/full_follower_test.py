# SPDX-License-Identifier: Apache-2.0
"""Fills a cluster in which one follower has a smaller memory budget, and then loses that follower."""
import unittest

from drover import ApiError, job, task, wait_for
from recommended_cluster import RecommendedCluster


class FullFollower(unittest.TestCase):
    def test_limits_the_cluster_until_it_has_been_down_for_a_while(self) -> None:
        cluster = self.enterContext(RecommendedCluster(clients=1))
        small = cluster.servers[2]
        small.add_config("server { memory_limit_mb = 128 }")
        leader = cluster.start().leader()
        template = {"EmbeddedTmpl": "x" * 300_000, "DestPath": "local/data"}
        unplaceable = task(Templates=[template], Resources={"CPU": 1, "MemoryMB": 10**6})
        leader.run_job(job("convert", [unplaceable], "batch") | {"ParameterizedJob": {}})
        with self.assertRaisesRegex(ApiError, rf'"{small.name}.global" is short of memory \(\d+ of 128 MB'):
            for _ in range(1000):
                leader.put("/v1/job/convert/dispatch", {})

        small.kill9()
        wait_for("the follower is missed", lambda: "server-unhealthy" in str(leader.get("/v1/problems")))
        wait_for("new work is accepted", lambda: leader.put("/v1/job/convert/dispatch", {}), every=1)
        cluster.assert_intact()


if __name__ == "__main__":
    unittest.main()
