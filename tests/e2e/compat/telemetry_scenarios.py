# SPDX-License-Identifier: Apache-2.0
"""Metric sinks and formats, and what an agent reports about its configuration and host."""
import os
from pathlib import Path

from scenario import Scenario, jobspec
from statsd_receiver import StatsdReceiver


class MetricSinks(Scenario):
    def configure(self, config: str) -> str:
        self.statsd, self.datadog = StatsdReceiver(self), StatsdReceiver(self)
        self.statsite = StatsdReceiver(self, tcp=True)
        return config + f"""
name = "one"
telemetry {{
  statsd_address      = "{self.statsd.address}"
  statsite_address    = "{self.statsite.address}"
  datadog_address     = "{self.datadog.address}"
  datadog_tags        = ["env:test"]
  collection_interval = "250ms"
  use_node_name       = true
  prefix_filter       = ["-nomad.nomad.broker", "+nomad.nomad.broker.total_ready"]

  publish_allocation_metrics        = true
  include_alloc_metadata_in_metrics = true
  allowed_metadata_keys_in_metrics  = ["cost-centre"]
}}"""

    def test_sinks_receive_filtered_metrics_with_their_labels(self) -> None:
        self.submit(jobspec("web", job='meta {\ncost-centre = "a b"\nowner = "me"\n}'))
        self.submit(jobspec("work", kind="batch", job="parameterized {}"))
        child = self.agent.put("/v1/job/work/dispatch", {})["DispatchedJobID"]
        alloc = self.wait_alloc("web")
        for sink in self.statsd, self.statsite:
            sink.expect(r"nomad.nomad.job_summary.running.web.g.default.one:1(\.0+)?\|g",
                        r"nomad.client.allocated.cpu.[-\w]{36}.dc1.none.default.ready.eligible.one:200(\.0+)?\|g",
                        r"nomad.nomad.broker.total_ready.one:[\d.]+\|g")
        self.statsite.expect(r"nomad.raft.apply.one:[\d.]+\|c", r"nomad.nomad.plan.evaluate.one:[\d.]+\|ms")
        self.assertEqual(self.statsite.matching(r"nomad.nomad.broker.(?!total_ready).*"), [])
        self.datadog.expect(
            rf"nomad.client.allocs.memory.allocated:314572800\|g\|#env:test,job:web,task_group:g,alloc_id:{alloc},"
            "task:t,namespace:default,cost_centre:a_b,host:one",
            rf"nomad.nomad.job_summary.running:1\|g\|#env:test,job:{child},task_group:g,namespace:default,"
            f"parent_id:work,dispatch_id:{child.removeprefix('work/dispatch-')},host:one")


class AgentReports(Scenario):
    def configure(self, config: str) -> str:
        self.agent.env["VAULT_TOKEN"] = "planted"
        return config + """
autopilot { max_trailing_logs = 77 }
limits { http_max_conns_per_client = 55 }
telemetry {
  disable_hostname    = true
  collection_interval = "250ms"
  filter_default      = false
  prefix_filter       = ["+nomad.raft", "+nomad.nomad.job_summary"]

  disable_dispatched_job_summary_metrics = true
}"""

    def test_metrics_route_has_statistics_and_help_and_is_filtered(self) -> None:
        self.submit(jobspec("work", kind="batch", job="parameterized {}"))
        self.cli("job", "dispatch", "-detach", "work")
        self.submit(jobspec("web"))

        def text() -> str:
            return str(self.agent.get("/v1/metrics?format=prometheus").decode())
        self.wait_equal(lambda: 'job="web"' in text(), True)
        self.assertIn("# HELP nomad_raft_apply ", text())
        self.assertNotRegex(text(), "dispatch-|host=|nomad_client")

        def statistics() -> list[bool]:
            self.agent.put("/v1/namespace/team", {"Name": "team"})  # Nomad reports one interval at a time
            metrics = self.agent.get("/v1/metrics")
            return [0 < one["Min"] <= one["Mean"] <= one["Max"] <= one["Sum"] and one["Rate"] > 0 <= one["Stddev"]
                    for one in metrics["Counters"] + metrics["Samples"]
                    if one["Name"] in ("nomad.raft.apply", "nomad.raft.commitTime")]
        self.wait_equal(statistics, [True, True])

    def test_agent_describes_its_configuration_and_host(self) -> None:
        config = self.agent.get("/v1/agent/self")["config"]
        self.assert_has(config["Autopilot"], MaxTrailingLogs=77)
        self.assert_has(config["Server"], Enabled=True, RaftTrailingLogs=None)
        self.assert_has(config["Limits"], HTTPMaxConnsPerClient=55, HTTPSHandshakeTimeout="5s")
        self.assert_has(config["Telemetry"], DisableHostname=True, CollectionInterval="250ms", StatsdAddr="")
        self.assert_has(config["Client"], CNIConfigDir="/opt/cni/config", MaxKillTimeout="30s", Drain=None,
                        Reserved={"CPU": 0, "Cores": "", "DiskMB": 0, "MemoryMB": 0, "ReservedPorts": ""})
        self.assert_has(config["Client"]["TemplateConfig"], DisableSandbox=False)

        [node] = self.agent.get("/v1/nodes")
        server = self.agent.get("/v1/agent/self")["member"]["Name"]
        for target, name in ("", ""), ("server_id=leader", server), (f"node_id={node['ID']}", node["ID"]):
            host = self.agent.get(f"/v1/agent/host?{target}")
            if target:
                self.assertEqual(host["AgentID"], name)
                host = host["HostData"]
            self.assertIn(os.uname().release, host["OS"])
            self.assertEqual(host["Hosts"], Path("/etc/hosts").read_text())
            self.assertIn("127.0.0.1/8", [one["string"] for one in host["Network"]])
            self.assert_has(host["Environment"], PATH=self.agent.env["PATH"], VAULT_TOKEN="<redacted>")
            self.assertGreater(host["Disk"]["/"]["DiskMB"], 0)
