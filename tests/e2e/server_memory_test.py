# SPDX-License-Identifier: Apache-2.0
"""Fills a server with a configured memory limit by dispatching, and frees it with one command."""
import unittest

from drover import Agent, ApiError, job, task, wait_for


class FullServer(unittest.TestCase):
    def test_refuses_new_work_until_the_children_are_stopped(self) -> None:
        with Agent("server { memory_limit_mb = 128 }") as agent:
            template = {"EmbeddedTmpl": "x" * 500_000, "DestPath": "local/data"}
            unplaceable = task(Templates=[template], Resources={"CPU": 1, "MemoryMB": 10**6})
            agent.run_job(job("convert", [unplaceable], "batch") | {"ParameterizedJob": {}})
            accepted = 0
            with self.assertRaisesRegex(ApiError, r"is short of memory \(\d+ of 128 MB in use\)") as refusal:
                while accepted < 1000:
                    agent.put("/v1/job/convert/dispatch", {})
                    accepted += 1
            self.assertEqual(refusal.exception.code, 429)
            self.assertIn("server-memory", agent.cli("health", "-json", ok=False).stdout)
            gauges = {gauge["Name"]: gauge["Value"] for gauge in agent.get("/v1/metrics")["Gauges"]}
            self.assertGreaterEqual(gauges["nomad.nomad.memory.highest_percent"], 55)

            self.assertIn(f"wait to start: {accepted}.", agent.cli("job", "stop", "-purge", "convert").stderr)
            self.assertIn(f"{accepted} waiting children", agent.cli("job", "stop", "-children", "convert").stdout)
            self.assertEqual(agent.get("/v1/jobs"), [])
            repeated = agent.cli("job", "stop", "-children", "convert", ok=False)
            self.assertIn("No job or waiting children", repeated.stderr)
            wait_for("new work is accepted", lambda: agent.run_job(job("next", [task()], count=0)))


if __name__ == "__main__":
    unittest.main()
