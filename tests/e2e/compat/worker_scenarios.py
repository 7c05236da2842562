# SPDX-License-Identifier: Apache-2.0
"""A server's scheduler workers."""
from scenario import Scenario, jobspec

CONFIG = "/v1/agent/schedulers/config"


class Workers(Scenario):
    acl = True

    def test_scheduler_workers_are_listed_and_replaced(self) -> None:
        agent = self.agent
        config, listed = agent.get(CONFIG), agent.get("/v1/agent/schedulers")
        self.assertCountEqual(config["enabled_schedulers"], ["service", "batch", "system", "sysbatch", "_core"])
        self.assertEqual(listed["server_id"], agent.get("/v1/agent/members")["Members"][0]["Name"])
        self.assertEqual(len({worker["id"] for worker in listed["schedulers"]}), config["num_schedulers"])
        self.assertCountEqual(listed["schedulers"][0],
                              ["id", "enabled_schedulers", "started", "status", "workload_status"])

        self.assertEqual(agent.status("GET", CONFIG, token=""), 403)
        self.assertEqual(agent.status("PUT", CONFIG, config, token=""), 403)
        for key, value in (("num_schedulers", -1), ("enabled_schedulers", ["_core", "x"]), ("enabled_schedulers", [])):
            self.assertEqual(agent.status("PUT", CONFIG, {**config, key: value}), 400)

        stopped = {**config, "num_schedulers": 0}
        self.assertEqual(agent.put(CONFIG, stopped), stopped)
        self.wait_equal(lambda: agent.get("/v1/agent/schedulers")["schedulers"], [])
        self.submit(jobspec("web", count=0))
        agent.put(CONFIG, config)
        self.wait_equal(lambda: {one["Status"] for one in agent.get("/v1/job/web/evaluations")}, {"complete"})
