# SPDX-License-Identifier: Apache-2.0
"""Tests agent metrics, the packaged dashboard and alerts with a real Prometheus, and the API of `nomad_sd_configs`."""
import http.server
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import unittest
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

from certificates import certificates, configure
from drover import BUILD, DEADLINE, Agent, free_ports, job, task, wait_for
from external_server import ExternalServer
from require import require_program

HERE = os.path.dirname(os.path.abspath(__file__))
PACKAGING = os.path.join(HERE, "../../..", "tools", "packaging")
RULES = os.path.join(PACKAGING, "prometheus-rules.yml")
PUBLISH = """
telemetry {
  prometheus_metrics         = true
  publish_node_metrics       = true
  publish_allocation_metrics = true
}
"""
DEVICE = """
plugin "mock" {
  config {
    group {
      name = "x1"
      ids  = ["d0"]
    }
  }
}
"""
ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}


def api(agent: Any, path: str, token: str = "", body: Any = None) -> Any:
    request = urllib.request.Request(agent.address + path, method="PUT" if body else "GET",
                                     data=json.dumps(body).encode() if body else None,
                                     headers={"Authorization": f"Bearer {token}"} if token else {})
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.loads(answer.read() or "null")


def samples(agent: Any, name: str, token: str = "", **labels: str) -> list[float]:
    metrics = api(agent, "/v1/metrics", token)
    return [one.get("Value", one.get("Count")) for kind in ("Gauges", "Counters", "Samples") for one in metrics[kind]
            if one["Name"] == "nomad." + name and labels.items() <= one["Labels"].items()]


def shell(script: str, **more: Any) -> Any:
    return task(command="/bin/sh", args=("-c", script), **more)


class Restarted(unittest.TestCase):
    def test_raft_snapshots_and_connections_are_measured(self) -> None:
        agent = Agent("server { raft_snapshot_threshold = 4 }")
        self.addCleanup(agent.destroy)
        agent.start()

        def snapshot_stored() -> bool:
            agent.put("/v1/namespace/team", {"Name": "team"})
            return samples(agent, "state.snapshotIndex")[0] > 0
        wait_for("a snapshot", snapshot_stored)
        self.assertGreater(samples(agent, "raft.snapshot.persist")[0], 0)
        self.assertEqual(samples(agent, "raft.fsm.restore"), [0])
        agent.stop()
        agent.start()
        self.assertEqual(samples(agent, "raft.fsm.restore"), [1])
        [before] = samples(agent, "nomad.rpc.accept_conn")
        with socket.create_connection(("127.0.0.1", agent.rpc)) as connection:
            connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            wait_for("a connection", lambda: samples(agent, "nomad.rpc.accept_conn")[0] > before)


class Scraped(unittest.TestCase):
    agent: Any
    port: int
    alert_port: int
    web: str

    @classmethod
    def setUpClass(cls) -> None:
        require_program("prometheus")
        cls.agent = agent = Agent(PUBLISH + DEVICE)
        cls.addClassCleanup(agent.destroy)
        with certificates() as folder:
            configure(agent, folder, "server")
        os.makedirs(os.path.join(agent.data_dir, "plugins"))
        shutil.copy(os.path.join(BUILD, "lib/drover/test-plugins/drover-device-mock"), agent.data_dir + "/plugins")
        agent.start()
        cls.port, cls.alert_port = free_ports(2)
        config = agent.job_file(f"""
global: {{scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}}
rule_files: [{RULES}]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ["127.0.0.1:{cls.alert_port}"]}}]}}]}}
scrape_configs:
- job_name: drover
  metrics_path: /v1/metrics
  params: {{format: [prometheus]}}
  static_configs: [{{targets: ["127.0.0.1:{agent.http}"]}}]
""", "prometheus.yml")
        prometheus = subprocess.Popen(["prometheus", f"--config.file={config}", f"--storage.tsdb.path={agent.dir}/tsdb",
                                       f"--web.listen-address=127.0.0.1:{cls.port}", "--log.level=error"])
        cls.addClassCleanup(prometheus.wait)
        cls.addClassCleanup(prometheus.kill)
        agent.run_job(job("web", [shell("while :; do echo busy; sleep 0.1; done", Resources={
            "CPU": 70, "MemoryMB": 48, "Devices": [{"Name": "gpu", "Count": 1}]})]))
        agent.run_job(job("nowhere", [task(Resources={"CPU": 1, "MemoryMB": 900000})]))
        cls.web = agent.wait_running("web", 1)[0]["ID"]

    def prometheus(self, path: str, **query: str) -> Any:
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=60) as answer:
            return json.load(answer)["data"]

    def values(self, query: str) -> list[float]:
        return [float(one["value"][1]) for one in self.prometheus("query", query=query)["result"]]

    def holds(self, *queries: str) -> None:
        for query in queries:
            wait_for(query, lambda: self.values(query), every=0.1)

    def test_the_machine_and_its_tasks_are_measured(self) -> None:
        with open("/proc/meminfo") as f:
            memory = int(f.readline().split()[1]) * 1024
        web = f'{{alloc_id="{self.web}",exported_job="web",task_group="g",task="t",namespace="default"}}'
        self.holds(f'nomad_client_host_memory_total{{node_status="ready",datacenter="dc1"}} == {memory}',
                   'nomad_client_host_cpu_idle{cpu="cpu0"} <= 100', "nomad_client_host_disk_size > 0",
                   "nomad_client_uptime > 0", 'nomad_client_host_device_value{stat="temperature"} == 40.5',
                   'nomad_client_host_device_limit{device_id="d0",stat="summary",unit="MiB"} == 1024',
                   f"nomad_client_allocs_device_value{web} == 40.5", f"nomad_client_allocs_cpu_allocated{web} == 70",
                   f"nomad_client_allocs_memory_allocated{web} == 48 * 2^20",
                   f"nomad_client_allocs_memory_rss{web} > 0",
                   f"max_over_time(nomad_client_allocs_cpu_total_percent{web}[5m]) > 0",
                   "process_resident_memory_bytes > 2^20", "0 < time() - process_start_time_seconds + 5 < 3600",
                   "3 < process_open_fds < process_max_fds", "process_cpu_seconds_total > 0")

    def test_the_server_is_measured(self) -> None:
        self.holds("nomad_raft_leading == 1", "nomad_raft_state_leader == 1", "nomad_raft_apply > 0",
                   "nomad_raft_appliedIndex > 0", "nomad_raft_peers == 1", "nomad_nomad_autopilot_healthy == 1",
                   'nomad_nomad_nodes{status="ready"} == 1', "nomad_nomad_blocked_evals_total_blocked == 1")
        for timer in ("raft_commitTime", "nomad_broker_wait_time", "nomad_broker_process_time", "nomad_plan_submit",
                      "nomad_plan_evaluate", "nomad_plan_apply", "nomad_worker_invoke_scheduler_service",
                      "raft_fsm_apply", "nomad_job_register", "nomad_client_update_alloc"):
            self.holds(f"nomad_{timer}_count > 0", f"nomad_{timer}_sum > 0", f'nomad_{timer}{{quantile="0.99"}}')
        for name in ("placement", "start"):
            self.holds(f"histogram_quantile(0.5, nomad_nomad_{name}_latency_seconds_bucket) > 0")
        types = {name: about[0]["type"] for name, about in self.prometheus("metadata").items()}
        self.assertEqual([types["nomad_" + name] for name in (
            "nomad_plan_apply", "nomad_start_latency_seconds", "client_plugin_restarts", "client_uptime")],
            ["summary", "histogram", "counter", "gauge"])

    def test_requests_are_counted_and_timed(self) -> None:
        def counts() -> list[float]:
            return [samples(self.agent, "nomad." + name)[0]
                    for name in ("rpc.request", "rpc.query", "rpc.request_error", "job.deregister")]
        before = counts()
        for _ in range(20):
            self.agent.get("/v1/jobs")
            with self.assertRaises(urllib.error.HTTPError):
                api(self.agent, "/v1/job/absent/evaluate", body={"JobID": "absent"})
        self.agent.run_job(job("brief", [shell("true")], kind="batch"))
        self.agent.cli("job", "stop", "-detach", "brief")
        for old, new, added in zip(before, counts(), (42, 20, 20, 1)):
            self.assertGreaterEqual(new - old, added)
        self.holds("nomad_nomad_rpc_request_error < nomad_nomad_rpc_request", "nomad_nomad_client_register_count > 0",
                   "nomad_nomad_client_update_status_count > 0")

    def test_starts_and_ends_are_counted_once(self) -> None:
        self.agent.run_job(job("done", [shell("true")], kind="batch", count=3))
        self.agent.run_job(job("fails", [shell("exit 1")], kind="batch", ReschedulePolicy=ONCE["ReschedulePolicy"],
                               RestartPolicy={"Attempts": 2, "Delay": 10**8, "Interval": 10**12, "Mode": "fail"}))
        greedy = shell("tail /dev/zero; tail /dev/zero; true", Resources={"CPU": 100, "MemoryMB": 32})
        greedy["Config"]["enforce_limits"] = True
        self.agent.run_job(job("greedy", [greedy], kind="batch"))
        self.agent.wait_status("greedy", "complete")
        self.agent.wait_status("done", "complete", 3)
        self.agent.wait_status("fails", "failed")
        for name, counts in ("done", [3, 0, 3, 0, 0]), ("fails", [3, 2, 0, 1, 0]), ("greedy", [1, 0, 1, 0, 2]):
            self.assertEqual([samples(self.agent, "client.allocs." + kind, job=name)[0]
                              for kind in ("running", "restart", "complete", "failed", "oom_killed")], counts)

    def test_a_plugin_that_is_killed_counts_as_restarted(self) -> None:
        self.holds('nomad_client_plugin_restarts{plugin="java"} == 0', 'nomad_client_plugin_up{plugin="java"} == 1')
        os.kill(self.agent.wait_processes("drover-driver-java", 1)[0], signal.SIGKILL)
        self.holds('nomad_client_plugin_restarts{plugin="java"} == 1')

    def test_output_blocked_by_a_full_disk_is_reported(self) -> None:
        self.holds("nomad_client_logs_blocked_streams == 0", "nomad_client_logs_collector_up == 1")
        node = Agent(PUBLISH)
        self.addCleanup(node.destroy)
        os.makedirs(node.data_dir + "/alloc")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", node.data_dir + "/alloc"], check=True)
        node.start()
        node.run_job(job("loud", [shell("cat /dev/zero > local/all; yes")]))
        wait_for("a blocked stream", lambda: sum(samples(node, "client.logs.blocked_streams")) > 0)
        wait_for("bytes of the node", lambda: sum(samples(node, "client.logs.waiting_bytes")) > 0)
        wait_for("bytes of the task", lambda: sum(samples(node, "client.allocs.logs.waiting_bytes", job="loud")) > 0)

    def test_every_dashboard_query_returns_data(self) -> None:
        with open(os.path.join(PACKAGING, "grafana-dashboard.json")) as f:
            dashboard = json.load(f)
        queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", ())]
        self.assertGreater(len(queries), 20)
        self.holds(*(re.sub(r"\$(instance|namespace)", ".*", query) for query in queries))
        for variable in dashboard["templating"]["list"][1:]:
            metric, label = re.findall(r"\w+", variable["query"])[1:]
            self.holds(f'{metric}{{{label}!=""}}')

    def test_the_rules_use_existing_metrics(self) -> None:
        def evaluated() -> Any:
            rules = [rule for group in self.prometheus("rules")["groups"] for rule in group["rules"]]
            return rules if all(rule["health"] == "ok" for rule in rules) else None
        for rule in wait_for("every rule evaluated", evaluated, every=0.1):
            self.holds(*re.findall(r"\b(?:nomad_\w+|up)\b(?:\{.*?\})?", rule["query"]))
        self.holds('ALERTS{alertname="DroverJobWaits",exported_job="nowhere"}')

    def test_a_failing_job_reaches_a_receiver_of_alertmanager(self) -> None:
        alerts: list[Any] = []

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                alerts.extend(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"])
                self.send_response(200)
                self.end_headers()
        receiver = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Webhook))
        receiver.timeout = DEADLINE
        manager = ExternalServer(self, "prometheus-alertmanager")
        manager.address = f"http://127.0.0.1:{self.alert_port}"
        (manager.dir / "config.yml").write_text(json.dumps({
            "route": {"receiver": "nobody", "group_wait": "0s",
                      "routes": [{"matchers": ["exported_job=report"], "receiver": "team"}]},
            "receivers": [{"name": "nobody"},
                          {"name": "team", "webhook_configs": [{"url": f"http://127.0.0.1:{receiver.server_port}"}]}]}))
        manager.spawn(["--config.file=config.yml", "--storage.path=data", "--cluster.listen-address=",
                       f"--web.listen-address=127.0.0.1:{self.alert_port}"], lambda: manager.get("/api/v2/status"))
        self.agent.run_job(job("report", [shell("exit 1")], kind="batch", **ONCE))
        receiver.handle_request()
        self.assertEqual([(one["status"], one["labels"]["alertname"], one["annotations"]["summary"]) for one in alerts],
                         [("firing", "DroverTaskFailed", "Task t of report failed. See `drover job status`.")])

    def test_every_metric_has_a_description(self) -> None:
        self.holds("nomad_client_allocs_memory_rss")
        self.assertEqual([name for name, about in self.prometheus("metadata").items()
                          if not about[0]["help"].endswith(".")], [])

    def test_every_alert_fires_only_for_its_fault(self) -> None:
        """Runs promtool on series that are healthy for 20 minutes, then faulty for 20."""
        rises = "0+1x20"
        faults = {
            "AgentDown": ('up{job="drover"}', 1, "0x20"), "NoLeader": ("nomad_raft_leading", 1, "0x20"),
            "LeaderChanges": ("nomad_raft_state_leader", 0, rises),
            "ServerUnhealthy": ("nomad_nomad_autopilot_healthy", 1, "0x20"),
            "CertificateExpiring": ("nomad_agent_tls_cert_expiration_seconds", 700, "500x20"),
            "CAExpiring": ("nomad_agent_tls_ca_expiration_seconds", 700, "500x20"),
            "NodesDown": ('nomad_nomad_nodes{status="down"}', 0, "1x20"),
            "Problem": ('nomad_nomad_problems{severity="warning"}', 0, "1x20"),
            "CriticalProblem": ('nomad_nomad_problems{severity="critical"}', 0, "1x20"),
            "JobWaits": ("nomad_nomad_job_summary_queued", 0, "1x20"),
            "SchedulerBehind": ('nomad_nomad_broker_wait_time{quantile="0.9"}', 5, "20000x20"),
            "TaskRestarts": ("nomad_client_allocs_restart", 0, rises),
            "TaskFailed": ("nomad_client_allocs_failed", 0, rises),
            "TaskOutOfMemory": ("nomad_client_allocs_oom_killed", 0, rises),
            "PluginDown": ("nomad_client_plugin_up", 1, "0x20"),
            "PluginRestarts": ("nomad_client_plugin_restarts", 0, rises),
            "LogsBlocked": ("nomad_client_logs_blocked_streams", 0, "1x20"),
            "DiskFull": ("nomad_client_host_disk_used_percent", 50, "95x20")}
        with open(RULES) as f:
            self.assertEqual(set(re.findall(r"alert: Drover(\w+)", f.read())), set(faults))
        periods = [{"series": f"nomad_agent_tls_{kind}_warning_seconds", "values": "600x41"} for kind in ("cert", "ca")]
        tests = [{"interval": "1m", "input_series": [{"series": series, "values": f"{well}x20 {ill}"}, *periods],
                  "promql_expr_test": [
                      {"expr": "ALERTS", "eval_time": "20m", "exp_samples": []},
                      {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "40m",
                       "exp_samples": [{"labels": f'{{alertname="Drover{name}"}}', "value": 1}]}]}
                 for name, (series, well, ill) in faults.items() if name != "JobWaits"]
        # A queued job raises an alert only if it is more than informational.
        for severity, samples in ("warning", [{"labels": "{}", "value": 1}]), ("info", []):
            waiting = f'{faults["JobWaits"][0]}{{exported_job="a"}}'
            problem = f'nomad_nomad_problems{{subject="a",severity="{severity}"}}'
            tests.append({"interval": "1m",
                          "input_series": [{"series": one, "values": "1x20"} for one in (waiting, problem)],
                          "promql_expr_test": [
                              {"expr": f'count(ALERTS{{alertname="Drover{name}",alertstate="firing"}})',
                               "eval_time": "20m", "exp_samples": samples} for name in ("JobWaits", "Problem")]})
        path = self.agent.job_file(json.dumps({"rule_files": [RULES], "tests": tests}), "alerts.yml")
        done = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class MetricsApi(unittest.TestCase):
    def agent(self, config: str, **more: Any) -> Any:
        agent = Agent(config, **more)
        self.addCleanup(agent.destroy)
        return agent.start(ready=False)

    def test_client_metrics_are_filtered_by_acl(self) -> None:
        server = self.agent("acl { enabled = true }", client=False)
        client = self.agent("acl { enabled = true }" + PUBLISH, server=False, servers=[f"127.0.0.1:{server.rpc}"])
        root = wait_for("bootstrap", lambda: server.put("/v1/acl/bootstrap"))["SecretID"]
        api(server, "/v1/namespace/team", root, {"Name": "team"})
        tokens = {"nobody": "", "root": root}
        for name, rules in ("nodes", 'node { policy = "read" }'), ("team", 'namespace "team" { policy = "read" }'):
            api(server, f"/v1/acl/policy/{name}", root, {"Name": name, "Rules": rules})
            tokens[name] = api(server, "/v1/acl/token", root, {"Type": "client", "Policies": [name]})["SecretID"]
        for name in "default", "team":
            api(server, "/v1/jobs", root, {"Job": dict(job("of-" + name, [task()]), Namespace=name)})
        wait_for("both", lambda: samples(client, "client.allocs.running", root) == [1, 1])
        for who, sees in dict(nobody="", root="default team node", nodes="node", team="team").items():
            text = json.dumps(api(client, "/v1/metrics", tokens[who]))
            marks = {"default": '"default"' if who != "nodes" else "of-default", "team": "of-team", "node": "node_id"}
            self.assertEqual(" ".join(what for what, mark in marks.items() if mark in text), sees, who)
            self.assertEqual("client.host.memory.total" in text, "node" in sees, who)
            self.assertNotIn("readable", text)
        server.kill9()  # the client can no longer resolve tokens
        self.assertNotIn("nomad.client.", json.dumps(api(client, "/v1/metrics")))

    def test_node_and_allocation_metrics_are_opt_in(self) -> None:
        agent = self.agent("")
        agent.wait_ready()
        agent.run_job(job("web", [task()]))
        agent.wait_running("web", 1)
        text = json.dumps(agent.get("/v1/metrics"))
        self.assertEqual([name in text for name in ("client.plugin.up", "client.host.", "client.allocs.")],
                         [True, False, False])

    def test_summaries_cover_all_dispatched_jobs(self) -> None:
        agent = self.agent("", client=False)
        children = {"a": 2, "b": 105, "c": 1}
        ids = {}
        for name, count in children.items():
            wait_for(name, lambda: agent.put("/v1/jobs", {"Job": dict(job(name, [task()], kind="batch"),
                                                                      ParameterizedJob={})}))
            ids[name] = sorted(agent.put(f"/v1/job/{name}/dispatch", {})["DispatchedJobID"] for _ in range(count))
        self.assertCountEqual([one["Labels"]["job"] for one in agent.get("/v1/metrics")["Gauges"]
                               if one["Name"].endswith("job_summary.queued")],
                              [*children, *ids["a"], *ids["b"], *ids["c"]])
        self.assertEqual(samples(agent, "nomad.job_status.pending"), [108])

    def test_counters_reset_on_agent_restart(self) -> None:
        agent = self.agent(PUBLISH)
        agent.wait_ready()
        agent.run_job(job("web", [task()]))
        agent.wait_running("web", 1)
        wait_for("a plugin", lambda: samples(agent, "client.plugin.up", plugin="java") == [1])
        agent.kill9()
        agent.start()
        wait_for("the task", lambda: samples(agent, "client.allocs.running") == [0])
        wait_for("the plugin", lambda: samples(agent, "client.plugin.up", plugin="java") == [1])
        self.assertEqual(samples(agent, "client.plugin.restarts", plugin="java"), [0])
        os.kill(agent.wait_processes("drover-driver-java", 1)[0], signal.SIGKILL)
        wait_for("its restart", lambda: samples(agent, "client.plugin.restarts", plugin="java") == [1])

    def test_the_calls_of_nomad_sd_configs(self) -> None:
        """Sends the requests that Prometheus's nomad_sd_configs makes. Debian's Prometheus is built without it."""
        agent = self.agent("")
        agent.wait_ready()
        agent.put("/v1/namespace/team", {"Name": "team"})
        for namespace, count in ("default", 2), ("team", 1):
            service = {"Name": "web", "Provider": "nomad", "PortLabel": "http", "Tags": ["metrics", namespace]}
            agent.run_job(dict(job("site", [task()], count=count, Services=[service],
                                   Networks=[{"DynamicPorts": [{"Label": "http"}]}]), Namespace=namespace))
        for namespace, count in ("default", 2), ("team", 1):
            for stale in "&stale=", "":
                query = f"?namespace={namespace}&region=global{stale}"
                wait_for("every instance", lambda: len(agent.get("/v1/service/web" + query)) == count)
                listed, = agent.get("/v1/services" + query)
                stub, = listed["Services"]
                self.assertEqual((listed["Namespace"], stub["ServiceName"], set(stub["Tags"])),
                                 (namespace, "web", {"metrics", namespace}))
                for one in agent.get("/v1/service/web" + query):
                    alloc = agent.get(f"/v1/allocation/{one['AllocID']}")
                    port, = alloc["AllocatedResources"]["Shared"]["Ports"]
                    expected = {"Address": port["HostIP"], "Port": port["Value"], "Tags": ["metrics", namespace],
                                "Datacenter": "dc1", "NodeID": alloc["NodeID"], "Namespace": namespace, "JobID": "site",
                                "ServiceName": "web"}
                    self.assertEqual({key: one[key] for key in expected}, expected)
                    self.assertIn(alloc["ID"], one["ID"])
                # A service can disappear between listing and reading it, which must give an empty list. Nomad's Go
                # client also requires the headers checked below.
                self.assertEqual(agent.get("/v1/service/gone" + query), [])
                for path in "/v1/services", "/v1/service/web":
                    with urllib.request.urlopen(agent.address + path + query, timeout=60) as answer:
                        self.assertGreater(int(answer.headers["X-Nomad-Index"]), 0)
                        self.assertGreaterEqual(int(answer.headers["X-Nomad-LastContact"]), 0)
                        self.assertEqual(answer.headers["X-Nomad-KnownLeader"], "true")


if __name__ == "__main__":
    unittest.main(verbosity=2)
