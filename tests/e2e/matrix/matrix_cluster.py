# SPDX-License-Identifier: Apache-2.0
"""The environment of one matrix run: the recommended cluster, Vault, Consul, a CSI plugin and an artifact server."""
import os
import re
import shutil
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from consul import VERSION_CONSTRAINT, Consul
from drover import BUILD, wait_for
from fake_consul_proxy import FakeConsulProxy, Request, Response
from machine_agent import MachineAgent
from network import from_hosts
from recommended_cluster import RecommendedCluster
from require import require, require_program
from servers import agree
from storage import Storage
from vault import Vault

CNI_PATH = "/usr/lib/cni"
# The TTL of Vault tokens and leases, in seconds. They are renewed after half the TTL, so a simulated outage must last
# less than the other half, or they expire.
VAULT_TTL = 160

CLIENT = """
client {{
  cni_path         = "{cni_path}"
  max_kill_timeout = "10m"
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
LOCK_POLICY = """
namespace "default" {
  variables {
    path "locks/*" { capabilities = ["read", "write"] }
  }
}
"""
TICKER = """
job "ticker" {
  type = "system"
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
          args     = ["-c", "echo >> /run/ticks"]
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


class Node:
    """A client with its own Consul agent, which is also a separate Consul cluster."""

    def __init__(self, test: unittest.TestCase, agent: MachineAgent, vault: Vault) -> None:
        self.agent = agent
        self.consul = Consul(test)
        self.proxy = RateLimitingProxy(test, self.consul)
        host_volume = Path(agent.dir, "host-volume")
        host_volume.mkdir()
        host_volume.chmod(0o777)
        config = CLIENT.format(cni_path=CNI_PATH, host_volume=host_volume, vault=vault, proxy=self.proxy)
        agent.add_config(from_hosts(config))
        plugins = Path(agent.data_dir, "plugins")
        plugins.mkdir(parents=True)
        shutil.copy(f"{BUILD}/lib/drover/test-plugins/drover-device-mock", plugins)
        self._ticks = agent.machine.path("/run/ticks")
        self._ticks.touch()

    def ticks(self) -> int:
        return self._ticks.stat().st_size

    def resources(self) -> dict[str, Any]:
        machine = self.agent.machine
        return {
            "task resource": self.agent.left_of_tasks(),
            "state file": [path for name in ("csi", "netns", "tokens")
                           for path in (machine.data / "client" / name).rglob("*") if path.is_file()],
            "Consul service": self.consul.services(),
            "Consul check": self.consul.get("/v1/agent/checks"),
            "Consul token": [claims["nomad_job_id"] for claims in list(self.proxy.logins.values())],
            "IP address": [f"{path.name} {path.read_text()!r}" for root in ("/var/lib/cni", "/run/cni")
                           for path in machine.path(root).rglob("172.*")],
            "iptables rule": re.findall(r".*(?:CNI-[A-Z]+-[0-9a-f]{8}|-j DNAT|172\.26\.\S+/32).*",
                                        machine.ok("iptables-save")),
        }


class Cluster(RecommendedCluster):
    """The agents and external services of one run. The test's cleanup stops and removes all of them."""

    def __init__(self, test: unittest.TestCase, faults: bool = False) -> None:
        require(os.path.exists(f"{CNI_PATH}/bridge"), "the CNI plugins are not installed (run tools/setup tests)")
        require_program("busybox")
        require_program("iptables-save")
        self.storage = Storage()
        test.addCleanup(self.storage.destroy)
        super().__init__(faults=faults)
        test.addCleanup(self.destroy)
        self.vault = Vault(test)
        self.nodes = [Node(test, client, self.vault) for client in self.clients]
        self.artifacts = test.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), ArtifactHandler))
        threading.Thread(target=self.artifacts.serve_forever, daemon=True).start()
        test.addCleanup(self.artifacts.shutdown)

        for server in self.servers:
            # A node must not be marked down, however long its agent takes to restart.
            server.add_config('server { heartbeat_grace = "1h" }')
        self.form()
        self.api = self.leader()
        self.api.put("/v1/acl/policy/locks", {"Name": "locks", "Rules": LOCK_POLICY})
        self.lock_token = self.api.put("/v1/acl/token", {"Type": "client", "Policies": ["locks"]})["SecretID"]

        self.vault.enable_consul_secrets(self.nodes[0].consul, ttl=f"{VAULT_TTL}s")
        self.vault.enable_pki()
        wait_for("a signing key", lambda: self.api.get("/.well-known/jwks.json")["keys"])
        self.vault.enable_jwt_auth(self.api.address, self.api.trust_bundle(), token_period=VAULT_TTL,
                                   claim_mappings={"nomad_job_id": "job"})

        for client in self.clients:
            client.wait_ready()
        self._preexisting = self._resources()
        self.submit(TICKER % VERSION_CONSTRAINT)
        plugin = self.storage.plugin()
        plugin["TaskGroups"][0]["RestartPolicy"] = {"Delay": 5 * 10**9}
        self.api.run_job(plugin)
        self.storage.wait_healthy(self.api, len(self.nodes))

    def start_servers(self, servers: list[MachineAgent]) -> None:
        for server in servers:
            server.launch()
        agree(list(self.servers))
        self.api = self.leader()

    def submit(self, hcl: str) -> None:
        self.api.run_job(self.api.put("/v1/jobs/parse", {"JobHCL": hcl}))

    def wait_ticks(self, count: int) -> None:
        """Waits until each client has run a script check, whose interval is one second, `count` more times.

        Unlike a sleep, this ensures that the agent has had time to act on its tasks, even on a busy machine."""
        targets = {node: node.ticks() + count for node in self.nodes}
        wait_for(f"{count} runs of a script check", lambda: all(node.ticks() >= targets[node] for node in self.nodes),
                 every=0.2)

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
        found = {
            "service": [one["ServiceName"] for space in self.api.get("/v1/services") for one in space["Services"]],
            "lock": [one["Path"] for one in self.api.get("/v1/vars?prefix=locks/")
                     if self.api.get(f"/v1/var/{one['Path']}").get("Lock")],
            "Vault token": [self.vault_token(accessor)["meta"]["job"] for accessor in self.vault.token_accessors()],
            "Vault lease": self.vault.leases(),
        }
        for node in self.nodes:
            found.update({f"{node.agent.name}: {kind}": items for kind, items in node.resources().items()})
        return {f"{kind} {item}" for kind, items in found.items() for item in items}

    def vault_token(self, accessor: str) -> Any:
        return self.vault.put("/v1/auth/token/lookup-accessor", {"accessor": accessor})["data"]
