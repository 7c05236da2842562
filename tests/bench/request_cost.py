# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time of writes and of ten-row pages on two servers, one with ten times the objects of the other.

Each server has COUNT or 10 * COUNT dispatched jobs, service jobs, evaluations, deployments, allocations, tokens,
variables, run records, service instances, CSI volumes and finished periodic runs, and a tenth as many host volumes.
"""
import contextlib
import http.client
import itertools
import json
import time
from statistics import median
from typing import Any, Callable, Iterator

from drover import Agent, job, task, wait_for
from harness import Options, Row, Table, number, ratio
from storage import ALONE, Storage
from token_agent import TokenAgent

COUNT, PAIRS, REQUESTS = 400, 5, 20
YEARLY, EVERY_SECOND = "0 0 1 1 *", "* * * * * * *"
CONFIG = """
log_level = "warn"
acl { enabled = true }
telemetry { disable_dispatched_job_summary_metrics = true }
limits { http_max_requests_per_client = 0 }
server { heartbeat_grace = "1h" }
"""
CLIENT_CONFIG = """
client {
  disk_free_mb      = 10000000
  memory_total_mb   = 1000000
  cpu_total_compute = 100000
}
"""
LISTS = ("jobs?", "jobs?reverse=true", "jobs/statuses?", "jobs/statuses?include_children=true&namespace=*",
         "evaluations?", "evaluations?reverse=true&namespace=*", "allocations?", "deployments?", "acl/tokens?",
         "vars?", "vars?reverse=true", "runs?", "runs?namespace=*", "volumes?type=csi",
         "volumes?type=csi&plugin_id=dirs")
LOOKUPS = ("service/web?namespace=*", "services?namespace=*&prefix=web")
SERVICES_PER_ALLOCATION, VOLUMES_PER_NODE_MAX = 100, 1000


class FilledServer:
    def __init__(self, agent: TokenAgent, count: int, writes: list[str], running: bool) -> None:
        self.agent = agent.start(ready=False)
        self.count = count
        self.ids = itertools.count()
        agent.token = wait_for("ACL bootstrap", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        self.connection = http.client.HTTPConnection(agent.ip, agent.http)
        self.add_node(count, running)
        self.connection.close()  # it may have timed out
        # Children have no allocations, so that they finish at once.
        self.call("jobs", {"Job": job("parent", [task()], "batch", count=0) | {"ParameterizedJob": {}}})
        self.set_schedule(YEARLY, 0)
        for _ in range(count):
            for name in writes:
                WRITES[name](self)
        self.wait_until_idle()

    def wait_until_idle(self) -> None:
        wait_for("an empty queue", lambda: self.agent.get("/v1/evaluations/count?status=pending")["Count"] == 0)

    def add_periodic_runs(self) -> None:
        self.connection.close()  # it may have timed out
        for _ in range(self.count):
            self.call("job/cron/periodic/force", {})
        self.wait_until_idle()

    def add_node(self, count: int, running: bool) -> None:
        """Fills a node and kills its agent, so that later allocations are placed but start no processes."""
        with contextlib.ExitStack() as stack:
            storage = Storage()
            stack.callback(storage.destroy)
            client = Agent(CLIENT_CONFIG, server=False, servers=[f"127.0.0.1:{self.agent.rpc}"])
            stack.push(client)
            client.start(ready=False)
            wait_for("a node", lambda: any(node["Status"] == "ready" and client.driver_healthy(node, "raw_exec")
                                           for node in self.agent.get("/v1/nodes")))
            node = self.call("nodes")[0]["ID"]
            for index in range(min(count // 10, VOLUMES_PER_NODE_MAX)):
                self.call("volume/host/register",
                          {"Volume": {"Name": f"volume-{index}", "NodeID": node, "HostPath": str(client.dir)}})
            self.add_csi_volumes(storage, count)
            self.add_services("web", ["web"], 1)
            self.add_services("other", [f"other-{index}" for index in range(SERVICES_PER_ALLOCATION)],
                              max(1, count // SERVICES_PER_ALLOCATION))
            if running:
                self.add_running_jobs(count)
            client.kill9()

    def add_running_jobs(self, count: int) -> None:
        update = {"MinHealthyTime": 1, "HealthCheck": "task_states"}
        for index in range(count):
            self.call("jobs", {"Job": job(f"running-{index}", [task()], Update=update)})
        wait_for("the deployments", lambda: all(deployment["Status"] == "successful"
                                                for deployment in self.agent.get("/v1/deployments")))

    def add_csi_volumes(self, storage: Storage, count: int) -> None:
        self.call("jobs", {"Job": storage.plugin("node", "-plain", kind="service")})
        storage.wait_healthy(self.agent, 1)
        self.connection.close()  # it may have timed out
        capabilities = [{"AccessMode": ALONE, "AttachmentMode": "file-system"}]
        for name in (f"volume-{index}" for index in range(count)):
            self.call(f"volume/csi/{name}", {"Volumes": [
                {"ID": name, "ExternalID": name, "PluginID": "dirs", "RequestedCapabilities": capabilities}]})

    def add_services(self, job_id: str, names: list[str], count: int) -> None:
        services = [{"Name": name, "Provider": "nomad"} for name in names]
        self.call("jobs", {"Job": job(job_id, [task()], count=count, Services=services)})
        wait_for("the services", lambda: len(self.call(f"job/{job_id}/services")) == count * len(names))

    def set_schedule(self, spec: str, count: int) -> None:
        periodic = {"Spec": spec, "SpecType": "cron", "Enabled": True, "ProhibitOverlap": True}
        self.call("jobs", {"Job": job("cron", [task()], "batch", count=count) | {"Periodic": periodic}})

    def start_skipping_launches(self) -> None:
        """Launches every second. The first run never ends, so prohibit_overlap skips the others."""
        self.connection.close()  # it may have timed out
        self.set_schedule(EVERY_SECOND, 1)
        wait_for("a run", lambda: any(self.call("job/cron/summary")["Children"][status]
                                      for status in ("Pending", "Running")))

    def register_and_purge(self) -> None:
        self.call("jobs", {"Job": job("purged", [task()], count=0)})
        self.call("job/purged?purge=true", method="DELETE")

    def scan_health(self) -> None:
        """Changes the state, so that the server cannot reuse its last scan."""
        self.call("var/changed", {"Items": {"key": str(next(self.ids))}})
        self.call("problems?namespace=*")

    def call(self, path: str, body: Any = None, method: str = "") -> Any:
        self.connection.request(method or ("GET" if body is None else "PUT"), f"/v1/{path}",
                                None if body is None else json.dumps(body), {"X-Nomad-Token": self.agent.token})
        response = self.connection.getresponse()
        text = response.read()
        if response.status != 200:
            raise RuntimeError(f"{path}: {response.status} {text!r}")
        return json.loads(text)

    def read_page(self, path: str) -> None:
        if (rows := len(self.call(f"{path}&per_page=10"))) != 10:
            raise RuntimeError(f"{path}: {rows} rows, expected 10")

    def cpu_ms(self, request: "Callable[[FilledServer], object]", requests: int, pause: float) -> float:
        clock = ~self.agent.process.pid << 3 | 2  # as clock_getcpuclockid(3) computes it
        self.connection.close()  # it may have timed out
        time.sleep(pause)
        before = time.clock_gettime(clock)
        for _ in range(requests):
            request(self)
        return (time.clock_gettime(clock) - before) * 1000 / requests


WRITES: dict[str, Callable[[FilledServer], object]] = {
    "Dispatch with an idempotency token": lambda s: s.call(f"job/parent/dispatch?idempotency_token={next(s.ids)}", {}),
    "Register and place a job": lambda s: s.call("jobs", {"Job": job(f"web-{next(s.ids)}", [task()], Update={})}),
    "Create a token": lambda s: s.call("acl/token", {"Type": "management"}),
    "Write a variable": lambda s: s.call(f"var/{next(s.ids)}", {"Items": {"key": "value"}}),
}


def compare(name: str, servers: list[FilledServer], request: Callable[[FilledServer], object],
            requests: int = REQUESTS, pause: float = 0) -> Row:
    pairs = [[server.cpu_ms(request, requests, pause) for server in servers] for _ in range(PAIRS)]
    small, large = zip(*pairs)
    return name, number(median(small)), number(median(large)), ratio(zip(large, small))


def compare_health(state: str, servers: list[FilledServer]) -> Row:
    # The pause outlasts the reuse of a scan, which is ten times its duration.
    return compare(f"`problems` after a write, with {state} services", servers, FilledServer.scan_health,
                   requests=1, pause=1)


@contextlib.contextmanager
def filled_servers(writes: list[str], running: bool = False) -> Iterator[list[FilledServer]]:
    with contextlib.ExitStack() as stack:
        yield [FilledServer(stack.push(TokenAgent(CONFIG, client=False)), size, writes, running)
               for size in (COUNT, 10 * COUNT)]


def requests(_: Options) -> Table:
    yield "request", f"{COUNT:,} objects", f"{10 * COUNT:,} objects", "ratio"
    # Without service jobs, since each of those has its own metrics.
    with filled_servers(["Dispatch with an idempotency token", "Create a token"]) as servers:
        yield compare("`metrics`", servers, lambda server: server.call("metrics"))
    with filled_servers([], running=True) as servers:
        yield compare_health("healthy", servers)
    with filled_servers(list(WRITES)) as servers:
        for server in servers:
            server.add_periodic_runs()
        for path in LISTS:
            yield compare(f"`{path.rstrip('?')}`", servers, lambda server: server.read_page(path))
        for path in LOOKUPS:
            yield compare(f"`{path}`", servers, lambda server: server.call(path))
        yield compare("`jobs/statuses` for one parameterized job with that many children", servers,
                      lambda server: server.call("jobs/statuses", {"Jobs": [{"ID": "parent"}]}, "POST"))
        yield compare_health("stuck", servers)
        yield compare("Register and purge a job", servers, FilledServer.register_and_purge)
        for name, write in WRITES.items():
            yield compare(name, servers, write)
        for server in servers:
            server.start_skipping_launches()
        yield compare("A periodic launch that `prohibit_overlap` skips", servers, lambda _: time.sleep(1), requests=1)
