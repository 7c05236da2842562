# SPDX-License-Identifier: Apache-2.0
"""Trace export from a real agent to a collector that needs mutual TLS and a key, and may hang or fail."""
import http.server
import json
import ssl
import threading
import time
import unittest
from typing import Any

from certificates import certificates
from drover import Agent, job, task, wait_for


class Collector(http.server.ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Receiver)
        self.spans: list[Any] = []
        self.requests = 0
        self.status = 200
        self.refusals: list[int] = []  # statuses for the next requests
        self.arrivals: list[float] = []
        self.answers = threading.Event()
        self.answers.set()


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Collector)
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests += 1
        self.server.answers.wait()
        known = (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/json")
        status = self.server.status if known and self.headers["Api-Key"] == "letmein" else 404
        self.server.arrivals.append(time.monotonic())
        if self.server.refusals:
            status = self.server.refusals.pop(0)
        if status == 200:
            self.server.spans += body["resourceSpans"][0]["scopeSpans"][0]["spans"]
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "1")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


def times(span: Any) -> tuple[int, int]:
    return int(span["startTimeUnixNano"]), int(span["endTimeUnixNano"])


class Traces(unittest.TestCase):
    collector: Collector
    agent: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.collector = Collector()
        folder = cls.enterClassContext(certificates())
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{folder}/nomad-agent-ca.pem")
        context.load_cert_chain(f"{folder}/global-server-nomad.pem", f"{folder}/global-server-nomad-key.pem")
        context.verify_mode = ssl.CERT_REQUIRED
        cls.collector.socket = context.wrap_socket(cls.collector.socket, server_side=True)
        threading.Thread(target=cls.collector.serve_forever, daemon=True).start()
        cls.agent = Agent(f"""
telemetry {{
  otlp_endpoint  = "https://127.0.0.1:{cls.collector.server_port}"
  otlp_headers   = {{ Api-Key = "letmein" }}
  otlp_ca_file   = "{folder}/nomad-agent-ca.pem"
  otlp_cert_file = "{folder}/global-client-nomad.pem"
  otlp_key_file  = "{folder}/global-client-nomad-key.pem"
}}""")
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start()

    def spans(self, alloc: Any) -> list[Any]:
        return [span for span in self.collector.spans if span["traceId"] == alloc["ID"].replace("-", "")]

    def trace(self, alloc: Any) -> tuple[Any, list[Any]]:
        """Returns the root span and its children, and checks that they cover it without gaps."""
        root, *parts = wait_for("the trace", lambda: self.spans(alloc))
        self.assertNotIn("parentSpanId", root)
        self.assertEqual({span["parentSpanId"] for span in parts}, {root["spanId"]})
        self.assertEqual(len({span["spanId"] for span in [root, *parts] if len(span["spanId"]) == 16}), len(parts) + 1)
        parts.sort(key=times)
        self.assertEqual([times(root)[0]] + [times(span)[1] for span in parts],
                         [times(span)[0] for span in parts] + [times(root)[1]])
        return root, parts

    def counted(self, name: str) -> int:
        return sum(one["Count"] for one in self.agent.get("/v1/metrics")["Counters"]
                   if one["Name"] == "nomad.nomad.traces." + name)

    def latencies(self) -> dict[str, float]:
        return {one["Name"].split(".")[2]: one["Sum"] for one in self.agent.get("/v1/metrics")["Samples"]
                if one["Name"].endswith(".latency_seconds")}

    def test_from_submit_to_running_and_only_once(self) -> None:
        evaluation = self.agent.get("/v1/evaluation/" + self.agent.run_job(job("web", [task()])))
        alloc, = self.agent.wait_running("web", 1)
        root, parts = self.trace(alloc)
        self.assertEqual([span["name"] for span in parts], ["scheduling", "delivery", "task setup", "report"])
        self.assertEqual(times(parts[0]), (evaluation["CreateTime"], alloc["CreateTime"]))
        started, = (event["Time"] for event in alloc["TaskStates"]["t"]["Events"] if event["Type"] == "Started")
        self.assertEqual(times(parts[2])[1], started)
        self.assertIn({"key": "drover.job", "value": {"stringValue": "web"}}, root["attributes"])

        self.agent.cli("alloc", "restart", alloc["ID"])
        wait_for("a restart", lambda: self.agent.wait_running("web", 1)[0]["TaskStates"]["t"]["Restarts"])
        self.agent.run_job(job("later", [task()]))
        self.trace(self.agent.wait_running("later", 1)[0])
        self.assertEqual(len(self.spans(alloc)), 5)

    def test_the_wait_for_capacity_is_a_span(self) -> None:
        large = [task(Resources={"CPU": 1, "MemoryMB": 150000})]
        self.agent.run_job(job("first", large))
        self.trace(self.agent.wait_running("first", 1)[0])
        before = self.latencies()
        submitted = self.agent.run_job(job("second", large))
        blocked = wait_for("no room", lambda: self.agent.get("/v1/evaluation/" + submitted).get("BlockedEval"))
        self.agent.delete("/v1/job/first")
        root, parts = self.trace(self.agent.wait_running("second", 1)[0])
        # The latency histograms include the time spent waiting for capacity.
        for name, until in ("placement", parts[2]), ("start", root):
            self.assertAlmostEqual(self.latencies()[name] - before[name], (times(until)[1] - times(root)[0]) / 1e9)
        self.assertEqual([span["name"] for span in parts[:3]], ["scheduling", "waiting for room", "scheduling"])
        self.assertEqual(times(parts[0]), tuple(self.agent.get("/v1/evaluation/" + one)["CreateTime"]
                                                for one in (submitted, blocked)))

    def test_short_tasks_and_those_that_cannot_start(self) -> None:
        self.agent.run_job(job("short", [task(command="/bin/true", args=())], kind="batch", count=5))
        self.agent.run_job(job("broken", [task(command="/no/such/program")], kind="batch",
                               RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        for alloc in self.agent.wait_status("short", "complete", 5):
            self.assertNotIn("status", self.trace(alloc)[0])
        root, parts = self.trace(self.agent.wait_status("broken", "failed")[0])
        self.assertEqual([span["name"] for span in [root, *parts] if span.get("status") == {"code": 2}],
                         ["submit to running", "task setup"])

    def test_jobs_do_not_wait_for_the_collector(self) -> None:
        self.addCleanup(self.collector.answers.set)
        self.collector.answers.clear()
        requests, dropped = self.collector.requests, self.counted("dropped")
        self.agent.run_job(job("held", [task()]))
        wait_for("a request that hangs", lambda: self.collector.requests > requests)
        self.agent.run_job(job("behind", [task()], count=3))
        self.agent.wait_running("behind", 3)
        self.collector.status = 400
        self.collector.answers.set()
        wait_for("all four dropped", lambda: self.counted("dropped") == dropped + 4)
        self.assertEqual(self.agent.log().count("traces are dropped"), 1)
        self.collector.status = 200
        self.agent.run_job(job("after", [task()]))
        self.trace(self.agent.wait_running("after", 1)[0])
        wait_for("counted", lambda: self.counted("sent"))

    def test_temporary_failures_are_retried(self) -> None:
        dropped = self.counted("dropped")
        self.collector.arrivals, self.collector.refusals = [], [429, 503]
        self.agent.run_job(job("retried", [task()]))
        self.trace(self.agent.wait_running("retried", 1)[0])
        self.assertEqual((self.collector.refusals, self.counted("dropped")), ([], dropped))
        self.assertGreaterEqual(self.collector.arrivals[1] - self.collector.arrivals[0], 1)  # Retry-After

    def test_an_invalid_endpoint_is_refused(self) -> None:
        wrong = self.agent.job_file('telemetry { otlp_endpoint = "127.0.0.1:4318" }', "wrong.hcl")
        done = self.agent.cli("config", "validate", self.agent.config, wrong, ok=False)
        self.assertIn("otlp_endpoint must begin with http://", done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
