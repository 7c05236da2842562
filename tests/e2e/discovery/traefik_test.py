# SPDX-License-Identifier: Apache-2.0
"""The real Traefik routes to a job's instances and follows changes, through drover's Nomad and Consul APIs."""
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from drover import Agent, job, task, wait_for
from external_server import ExternalServer
from ports import free_ports

# An HTTP server that responds with the ID of the allocation in which it runs.
SERVER = """
import http.server, json, os, time
time.sleep(int(os.environ.get("NOMAD_META_startup_seconds", 0)))
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(os.environ["NOMAD_ALLOC_ID"]).encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["NOMAD_PORT_http"])), Handler).serve_forever()
"""


class Traefik(unittest.TestCase):
    def setUp(self) -> None:
        self.traefik = ExternalServer(self, "traefik")
        self.consul_port, = free_ports(1)
        self.agent = Agent(f"""
client {{ network_interface = "lo" }}
discovery {{ consul_api = "127.0.0.1:{self.consul_port}" }}""")
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def run_job(self, provider: str, count: int, path: str, passing_only: bool = False, **group: object) -> None:
        # The service needs a check. Traefik's Consul watch sees only service names, tags and checks, so it would miss
        # an added instance without one.
        check = {"Type": "tcp", "Interval": 10**9, "Timeout": 30 * 10**9}
        service = {"Name": "web", "Provider": provider, "PortLabel": "http", "Checks": [check],
                   "PassingOnly": passing_only or None,
                   "Tags": ["traefik.enable=true", "traefik.http.routers.web.entrypoints=traefik",
                            f"traefik.http.routers.web.rule=Path(`{path}`)"]}
        server = task(command="/usr/bin/python3", args=["-c", SERVER], Resources={"CPU": 10, "MemoryMB": 64})
        group.setdefault("Update", {"MaxParallel": 0})
        self.agent.run_job(job("web", [server], count=count, Services=[service],
                               Networks=[{"DynamicPorts": [{"Label": "http"}]}], **group))

    def wait_routed(self, count: int, path: str) -> None:
        """Waits until every request succeeds, and together they reach exactly the job's current instances."""
        def routed() -> bool:
            allocs = {alloc["ID"] for alloc in self.agent.allocs("web") if alloc["DesiredStatus"] == "run"}
            return len(allocs) == count and {self.traefik.get(path) for _ in range(6)} == allocs
        wait_for(f"{path} is routed to {count} instances", routed, every=0.1)

    def routers(self) -> list[str]:
        return [router["rule"] for router in self.traefik.get("/api/http/routers") if router["provider"] != "internal"]

    def start_traefik(self, traefik_provider: str, address: str) -> None:
        # With hourly polling, only the watch can deliver a change in time.
        options = (f"endpoint.address={address}", "exposedbydefault=false", "watch=true", "refreshinterval=1h")
        self.traefik.spawn(["--global.checknewversion=false", "--global.sendanonymoususage=false",
                            f"--entrypoints.traefik.address=127.0.0.1:{self.traefik.port}",
                            "--api.insecure=true", "--api.dashboard=false",
                            "--providers.providersthrottleduration=100ms",
                            *(f"--providers.{traefik_provider}.{option}" for option in options)], self.routers)

    def check_routing(self, service_provider: str, traefik_provider: str, address: str) -> None:
        self.run_job(service_provider, 1, "/old")
        self.start_traefik(traefik_provider, address)
        self.wait_routed(1, "/old")
        for count, path in ((2, "/old"), (1, "/old"), (1, "/new")):
            self.run_job(service_provider, count, path)
            self.wait_routed(count, path)
        wait_for("only the new route is left", lambda: self.routers() == ["Path(`/new`)"])
        self.agent.delete("/v1/job/web")
        wait_for("no route is left", lambda: not self.routers())

    def test_nomad_provider(self) -> None:
        self.check_routing("nomad", "nomad", self.agent.address)

    def test_consul_catalog_provider(self) -> None:
        self.check_routing("consul", "consulcatalog", f"127.0.0.1:{self.consul_port}")

    def test_rolling_update_loses_no_request(self) -> None:
        self.check_rolling_update("consul", "consulcatalog", f"127.0.0.1:{self.consul_port}")

    def test_rolling_update_loses_no_request_with_passing_only(self) -> None:
        self.check_rolling_update("nomad", "nomad", self.agent.address, passing_only=True)

    def check_rolling_update(self, service_provider: str, traefik_provider: str, address: str,
                             passing_only: bool = False) -> None:
        def deploy(version: int) -> None:
            self.run_job(service_provider, 2, "/", passing_only,
                         Meta={"startup_seconds": str(2 * version)}, ShutdownDelay=3 * 10**9,
                         Update={"MaxParallel": 1, "MinHealthyTime": 2 * 10**9})
            wait_for(f"version {version} is stable", lambda: self.agent.get("/v1/job/web")["Stable"])

        def send_requests() -> set[str]:
            """Returns the allocations that responded. Raises an error if any request fails."""
            responders = set()
            while not finished.wait(0.01):
                responders.add(self.traefik.get("/"))
            return responders

        deploy(0)
        self.start_traefik(traefik_provider, address)
        self.wait_routed(2, "/")
        old = {alloc["ID"] for alloc in self.agent.allocs("web")}
        finished = threading.Event()
        with ThreadPoolExecutor() as pool:
            load = pool.submit(send_requests)
            try:
                deploy(1)
                self.agent.wait_status("web", "complete", 2)
            finally:
                finished.set()
        self.assertTrue(load.result() & old and load.result() - old, "both versions served requests")
        self.wait_routed(2, "/")


if __name__ == "__main__":
    unittest.main()
