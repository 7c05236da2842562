# SPDX-License-Identifier: Apache-2.0
"""Metric sinks and syslog with ACLs, outages and hostile input. tests/e2e/compat covers their formats."""
import unittest
from typing import Any

from drover import free_ports, job, task, wait_for
from private_logs import PrivateLogs
from statsd_receiver import StatsdReceiver
from token_agent import TokenAgent

CONFIG = """
acl { enabled = true }
telemetry {
  collection_interval               = "100ms"
  disable_hostname                  = true
  publish_allocation_metrics        = true
  include_alloc_metadata_in_metrics = true
}
"""


class Sinks(unittest.TestCase):
    def agent(self, config: str, **more: Any) -> Any:
        agent = TokenAgent(config, **more)
        self.addCleanup(agent.destroy)
        return agent

    def test_agents_push_without_a_token_and_through_outages(self) -> None:
        port, = free_ports(1)
        server = self.agent(CONFIG + f'telemetry {{ statsite_address = "localhost:{port}" }}', client=False)
        datadog = StatsdReceiver(self, path=f"{server.dir}/datadog.sock")
        client = self.agent(CONFIG + f'telemetry {{ datadog_address = "{datadog.address}" }}', server=False,
                            servers=[f"127.0.0.1:{server.rpc}"])
        server.start(ready=False)
        server.token = wait_for("bootstrap", lambda: server.put("/v1/acl/bootstrap"))["SecretID"]
        client.start(ready=False)
        wait_for("a warning", lambda: "dropping metrics" in server.log())
        statsite = StatsdReceiver(self, tcp=True, port=port)
        meta = {"note": "x\nforged:1|c", "namespace": "other", "quantile": "1", "9": "a", "__name__": "b"}
        server.run_job(dict(job("web", [task()]), Meta=meta))
        statsite.expect(r"nomad.nomad.job_summary.running.web.g.default:1\|g")
        started = r"nomad.client.allocs.running:1\|c\|#job:web,task_group:g,task:t,namespace:default,note:x_forged_1_c"
        datadog.expect(started, "nomad.client.allocated.cpu:.*")

        server.kill9()
        gauge = "nomad.client.allocs.cpu.allocated:.*"
        seen = len(datadog.matching(gauge))
        wait_for("metrics without a server", lambda: len(datadog.matching(gauge)) > seen + 3)
        self.assertEqual(len(datadog.matching(started)), 1)
        self.assertEqual(client.stop(), 1)

    def test_dogstatsd_gets_evaluation_timers_by_job(self) -> None:
        statsd, datadog = StatsdReceiver(self), StatsdReceiver(self)
        sinks = f'telemetry {{ statsd_address = "{statsd.address}", datadog_address = "{datadog.address}" }}'
        server = self.agent(CONFIG + sinks, client=False).start(ready=False)
        server.token = wait_for("bootstrap", lambda: server.put("/v1/acl/bootstrap"))["SecretID"]
        server.run_job(dict(job("work", [task()], kind="batch"), ParameterizedJob={}))
        tags = "#job:work,namespace:default,eval_type:batch,triggered_by:job-register"
        for count in 1, 2:
            server.put("/v1/job/work/dispatch", {})
            for stage in "wait", "process", "response":
                timer = rf"nomad.nomad.broker.{stage}_time:[\d.]+\|ms"
                wait_for(timer, lambda: len(datadog.matching(rf"{timer}\|{tags}")) == count)
                statsd.expect(timer)
        self.assertEqual(datadog.matching(r"nomad.nomad.broker.\w+_time:[^#]*"), [])
        self.assertEqual(statsd.matching(r"nomad.nomad.broker.\w+_time\..*"), [])
        self.assertEqual([sample["Labels"] for sample in server.get("/v1/metrics")["Samples"]
                          if sample["Name"] == "nomad.nomad.broker.wait_time"], [{}])

    def test_a_stalled_syslog_blocks_neither_requests_nor_shutdown(self) -> None:
        logs = PrivateLogs(self)
        agent = self.agent('enable_syslog = true\nlog_level = "debug"', client=False, host=logs).start(ready=False)
        wait_for("the agent", lambda: agent.get("/v1/regions"))

        def flood() -> None:
            for number in range(100):
                agent.get(f"/v1/regions?{number}={'x' * 4000}")
        flood()
        wait_for("the queued lines", lambda: "?99=" in "".join(logs.syslog()))
        self.assertEqual(sum("xxx" in line for line in logs.syslog()), 100)
        flood()
        self.assertEqual(agent.stop(), 1)

    def test_invalid_settings_are_named(self) -> None:
        agent = self.agent("""
enable_syslog   = true
syslog_facility = "LOCAL9"
telemetry {
  statsd_address      = "127.0.0.1"
  collection_interval = "0s"
  prefix_filter       = ["nomad.raft"]
}""")
        done = agent.cli("config", "validate", agent.config, ok=False)
        self.assertEqual(done.returncode, 1)
        for key in "syslog_facility", "statsd_address", "collection_interval", "prefix_filter":
            self.assertRegex(done.stdout + done.stderr, f"{key} .*, expected")


if __name__ == "__main__":
    unittest.main(verbosity=2)
