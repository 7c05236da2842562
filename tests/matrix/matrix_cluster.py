# SPDX-License-Identifier: Apache-2.0
"""The environment of one matrix run: three servers, a client, Vault, Consul, a CSI plugin and an artifact server."""
import os
import re
import shutil
import subprocess
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from consul import VERSION_CONSTRAINT, Consul
from drover import BUILD, Agent, wait_for
from fake_consul_proxy import FakeConsulProxy, Request, Response
from require import require, require_program
from servers import Server, agree, wait_voters
from storage import Storage
from vault import Vault

CNI_PATH = "/usr/lib/cni"
# The TTL of Vault tokens and leases, in seconds. They are renewed after half the TTL, so a simulated outage must last
# less than the other half, or they expire.
VAULT_TTL = 160

CLIENT = """
client {{
  network_interface = "eth0"
  cni_path          = "{cni_path}"
  max_kill_timeout  = "10m"
  host_volume "shared" {{ path = "{host_volume}" }}
  template {{ vault_default_lease_duration = "3s" }}
}}
plugin "mock" {{
  config {{
    group {{
      name = "x1"
      ids  = ["d0", "d1", "d2", "d3", "d4", "d5"]
    }}
  }}
}}
vault {{
  enabled = true
  address = "{vault.address}"
}}
consul {{
  address        = "127.0.0.1:{proxy.port}"
  token          = "{proxy.consul.token}"
  auto_advertise = false
  service_identity {{ aud = ["consul.io"] }}
}}
"""
TICKER = """
job "ticker" {
  group "g" {
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["infinity"]
      }
      %s
      service {
        name = "ticker"
        check {
          type     = "script"
          command  = "/bin/sh"
          args     = ["-c", "echo >> %s"]
          interval = "1s"
          timeout  = "1m"
        }
      }
    }
  }
}
"""


class RateLimitingProxy(FakeConsulProxy):
    """Responds with 429 while `limiting` is set. Consul 1.7.3 itself cannot limit the request rate of a server."""
    limiting = False

    def respond(self, request: Request) -> Response:
        if not self.limiting:
            response = super().respond(request)
            # Check `limiting` again, because it may have been set while a blocking query was waiting.
            if not self.limiting or request.method != "GET":
                return response
        return Response(429, b"rate limit exceeded")


class ArtifactHandler(BaseHTTPRequestHandler):
    """Responds with the path and a random word, so that a repeated download changes the file."""

    def do_GET(self) -> None:
        body = f"{self.path} {os.urandom(8).hex()}".encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Cluster:
    """The agents and external services of one run. The test's cleanup stops and removes all of them."""

    def __init__(self, test: unittest.TestCase) -> None:
        require(os.geteuid() == 0, "needs root")
        require(os.path.exists(f"{CNI_PATH}/bridge"), "the CNI plugins are not installed (run tools/setup tests)")
        require_program("busybox")
        self._iptables_save = require_program("iptables-save")
        self.vault, self.consul = Vault(test), Consul(test)
        self.proxy = RateLimitingProxy(test, self.consul)
        self.storage = Storage()
        test.addCleanup(self.storage.destroy)
        self.artifacts = test.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), ArtifactHandler))
        threading.Thread(target=self.artifacts.serve_forever, daemon=True).start()
        test.addCleanup(self.artifacts.shutdown)

        # The node must not be marked down, however long its agent takes to restart.
        self.servers = [Server(f"server-{number}", more='heartbeat_grace = "1h"') for number in range(3)]
        for server in self.servers:
            test.addCleanup(server.destroy)
            server.expect(3, self.servers)
        self.start_servers(self.servers)
        wait_voters(self.servers, 3)

        self.vault.enable_consul_secrets(self.consul, ttl=f"{VAULT_TTL}s")
        self.vault.enable_pki()
        wait_for("a signing key", lambda: self.api.get("/.well-known/jwks.json")["keys"])
        self.vault.enable_jwt_auth(self.api.address, token_period=VAULT_TTL, claim_mappings={"nomad_job_id": "job"})

        self.client = self._make_client()
        test.addCleanup(self.client.destroy)
        self.client.start()
        self._preexisting = self._resources()
        self._ticks = Path(self.client.dir, "ticks")
        self._ticks.touch()
        self.submit(TICKER % (VERSION_CONSTRAINT, self._ticks))
        plugin = self.storage.plugin()
        plugin["TaskGroups"][0]["RestartPolicy"] = {"Delay": 5 * 10**9}
        self.api.run_job(plugin)
        self.storage.wait_healthy(self.api, 1)

    def _make_client(self) -> Any:
        host_volume = Path(self.storage.root, "host-volume")
        host_volume.mkdir()
        host_volume.chmod(0o777)
        config = CLIENT.format(cni_path=CNI_PATH, host_volume=host_volume, vault=self.vault, proxy=self.proxy)
        client = Agent(config, server=False, servers=[server.rpc_address for server in self.servers])
        plugins = Path(client.data_dir, "plugins")
        plugins.mkdir(parents=True)
        shutil.copy(f"{BUILD}/lib/drover/test-plugins/drover-device-mock", plugins)
        return client

    def start_servers(self, servers: list[Server]) -> None:
        for server in servers:
            server.start(ready=False)
        self.api = agree(self.servers)

    def submit(self, hcl: str) -> None:
        self.api.run_job(self.api.put("/v1/jobs/parse", {"JobHCL": hcl}))

    def wait_ticks(self, count: int) -> None:
        """Waits until the agent has run a script check, whose interval is one second, `count` more times.

        Unlike a sleep, this ensures that the agent has had time to act on its tasks, even on a busy machine."""
        target = self._ticks.stat().st_size + count
        wait_for(f"{count} runs of a script check", lambda: self._ticks.stat().st_size >= target, every=0.2)

    def purge_jobs(self) -> None:
        """Purges all jobs, but keeps the CSI plugin's job until the plugin has detached all volumes."""
        volumes = [self.api.get(f"/v1/volume/csi/{stub['ID']}") for stub in self.api.get("/v1/volumes?type=csi")]
        in_use = any(volume["WriteAllocs"] or volume.get("AttachedTo") for volume in volumes)
        for job in self.api.get("/v1/jobs"):
            if not (in_use and job["ID"] == self.storage.plugin()["ID"]):
                self.api.delete(f"/v1/job/{job['ID']}?purge=true")
        self.api.put("/v1/system/gc")

    def leaks(self) -> list[str]:
        """Describes everything that jobs still hold, with the job or allocation ID where that is known."""
        return sorted(self._resources() - self._preexisting)

    def _resources(self) -> set[str]:
        rules = subprocess.check_output([self._iptables_save], text=True)
        found = {
            "task resource": self.client.left_of_tasks(),
            "state file": [path for name in ("csi", "netns", "tokens")
                           for path in Path(self.client.data_dir, "client", name).rglob("*") if path.is_file()],
            "service": [one["ServiceName"] for space in self.api.get("/v1/services") for one in space["Services"]],
            "lock": [one["Path"] for one in self.api.get("/v1/vars?prefix=locks/")
                     if self.api.get(f"/v1/var/{one['Path']}").get("Lock")],
            "Consul service": self.consul.services(),
            "Consul check": self.consul.get("/v1/agent/checks"),
            "Consul token": [claims["nomad_job_id"] for claims in list(self.proxy.logins.values())],
            "Vault token": [self.vault_token(accessor)["meta"]["job"] for accessor in self.vault.token_accessors()],
            "Vault lease": self.vault.leases(),
            "IP address": [f"{path.name} {path.read_text()!r}" for root in ("/var/lib/cni", "/var/run/cni")
                           for path in Path(root).rglob("172.*")],
            "iptables rule": re.findall(r".*(?:CNI-[A-Z]+-[0-9a-f]{8}|-j DNAT|172\.26\.\S+/32).*", rules),
        }
        return {f"{kind} {item}" for kind, items in found.items() for item in items}

    def vault_token(self, accessor: str) -> Any:
        return self.vault.put("/v1/auth/token/lookup-accessor", {"accessor": accessor})["data"]
