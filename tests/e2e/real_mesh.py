# SPDX-License-Identifier: Apache-2.0
"""Tests the service mesh with a real Consul (with ACLs) and Envoy, which Debian lacks. Run it manually, as root:

    PATH=FOLDER_WITH_consul_AND_envoy:$PATH tests/launcher/launch.py mesh -- python3 tests/e2e/real_mesh.py
"""
import json
import os
import shutil
import subprocess
import unittest
import urllib.request
from typing import Any

import network_test
from network_test import setUpModule, tearDownModule  # noqa: F401

from drover import Agent, wait_for

HOST = "10.99.0.1"  # the host's address in network_test's namespace
ROOT_TOKEN = "the-root"
CONSUL = f"""
disable_update_check = true
bind_addr = "{HOST}"
addresses {{ dns = "{HOST}" }}
acl {{
  enabled        = true
  default_policy = "deny"
  tokens {{
    initial_management = "{ROOT_TOKEN}"
    agent              = "{ROOT_TOKEN}"
    dns                = "{ROOT_TOKEN}"
  }}
}}"""
ENVOY = """sidecar_task {
  driver = "exec"
  user   = "daemon"
  config {
    command = "local/envoy"
    args    = ["-c", "${NOMAD_SECRETS_DIR}/envoy_bootstrap.json", "--concurrency", "1", "--disable-hot-restart"]
  }
  volume_mount {
    volume      = "envoy"
    destination = "/local"
  }
}"""
SERVE = ["/usr/bin/python3", "-m", "http.server", "--bind", "127.0.0.1", "8000"]


def poll_command(url: str) -> list[str]:
    return ["/bin/sh", "-c", f"while sleep 0.2; do /usr/bin/python3 -c \"import urllib.request as r; "
                             f"print(r.urlopen('{url}', timeout=2).status)\" 2>/dev/null || echo refused; done"]


def group(name: str, connect: str, command: list[str], service: str = 'port = "8000"', ports: str = "") -> str:
    task = f"""task "main" {{
      driver = "exec"
      config {{
        command = "{command[0] if command else ''}"
        args    = {json.dumps(command[1:])}
      }}
    }}"""
    return f"""
  group "{name}" {{
    volume "envoy" {{
      type   = "host"
      source = "envoy"
    }}
    network {{
      mode = "bridge"
      {ports}
    }}
    service {{
      name = "{name}"
      {service}
      connect {{
        {connect}
        {ENVOY}
      }}
    }}
    {task if command else ""}
  }}"""


def upstream(name: str) -> str:
    block = f'upstreams {{\n destination_name = "{name}"\n local_bind_port = 9000\n}}'
    return f"sidecar_service {{\n proxy {{\n {block}\n}}\n}}"


JOB = 'job "mesh" {\n update { min_healthy_time = "1s" }' + "".join([
    group("api", "sidecar_service {}", SERVE,
          'port = "8000"\n check {\n type = "http"\n path = "/"\n expose = true\n interval = "1s"\n timeout = "1s"\n}'),
    group("web", upstream("api"), poll_command("http://${NOMAD_UPSTREAM_ADDR_api}/")),
    group("clear", 'sidecar_service {\n proxy {\n transparent_proxy { uid = "1" }\n}\n}',
          poll_command("http://api.virtual.consul/")),
    group("door", 'gateway {\n ingress {\n listener {\n port = 8080\n service { name = "api" }\n}\n}\n}', [],
          'port = "in"', 'port "in" {\n static = 8080\n}'),
    group("exit", 'gateway {\n terminating {\n service { name = "outside" }\n}\n}', [], ""),
    group("leaver", upstream("outside"), poll_command("http://127.0.0.1:9000/")),
    group("far", "gateway {\n mesh {}\n}", [], 'port = "wan"', 'port "wan" {}')]) + "\n}"


def consul(path: str, body: Any = None) -> Any:
    request = urllib.request.Request(f"http://127.0.0.1:8500/v1/{path}", headers={"X-Consul-Token": ROOT_TOKEN},
                                     data=None if body is None else json.dumps(body).encode(),
                                     method="GET" if body is None else "PUT")
    with urllib.request.urlopen(request, timeout=10) as answer:
        return json.loads(answer.read() or "null")


def set_intention(name: str, action: str) -> None:
    consul("config", {"Kind": "service-intentions", "Name": name, "Sources": [{"Name": "*", "Action": action}]})


class RealMesh(unittest.TestCase):
    def setUp(self) -> None:
        envoy = shutil.which("envoy")
        assert envoy, "no envoy in PATH"
        server = subprocess.Popen(["consul", "agent", "-dev", "-log-level=error", "-hcl", CONSUL])
        self.addCleanup(server.wait)
        self.addCleanup(server.terminate)
        self.agent = agent = Agent(network_test.config() + f"""
client {{
  host_volume "envoy" {{ path = "{os.path.dirname(envoy)}" }}
}}
consul {{
  token = "{ROOT_TOKEN}"
  service_identity {{ aud = ["consul.io"] }}
}}""")
        self.addCleanup(agent.destroy)
        wait_for("Consul", lambda: consul("acl/token/self"))
        agent.start()
        consul("acl/auth-method", {"Name": "nomad-workloads", "Type": "jwt", "Config": {
            "JWKSURL": agent.address + "/.well-known/jwks.json", "JWTSupportedAlgs": ["RS256"],
            "BoundAudiences": ["consul.io"], "ClaimMappings": {"nomad_service": "nomad_service"}}})
        consul("acl/policy", {"Name": "gateways", "Rules": 'mesh = "write"\nservice "outside" { policy = "write" }'})
        for kind, name in (("service", "${value.nomad_service}"), ("policy", "gateways")):
            consul("acl/binding-rule", {"AuthMethod": "nomad-workloads", "BindType": kind, "BindName": name})

    def wait_output(self, name: str, what: str) -> None:
        [alloc] = [one["ID"] for one in self.agent.allocs("mesh") if one["TaskGroup"] == name]
        wait_for(f"{name} hears {what}",
                 lambda: self.agent.cli("alloc", "logs", alloc, "main").stdout.endswith(f"{what}\n" * 2), every=0.3)

    def test_all_kinds_together(self) -> None:
        agent = self.agent
        outside = subprocess.Popen(["python3", "-m", "http.server", "--bind", HOST, "8001"], cwd=agent.dir,
                                   stderr=subprocess.DEVNULL)
        self.addCleanup(outside.wait)
        self.addCleanup(outside.terminate)
        consul("agent/service/register", {"Name": "outside", "Address": HOST, "Port": 8001})
        agent.cli("job", "run", agent.job_file(JOB), timeout=180)
        self.wait_output("web", "refused")
        for name in ("api", "outside"):
            set_intention(name, "allow")
        for name in ("web", "clear", "leaver"):
            self.wait_output(name, "200")
        wait_for("the ingress", lambda: urllib.request.urlopen(f"http://{HOST}:8080/", timeout=2).status == 200)
        [far] = consul("catalog/service/far")
        self.assertEqual((far["ServiceKind"], far["ServiceTaggedAddresses"]["lan"]["Port"]),
                         ("mesh-gateway", far["ServicePort"]))

        # The mesh works while the agent is down, and the same proxies receive updates after its restart.
        proxies = agent.find_processes("envoy_bootstrap")
        agent.kill9()
        self.assertEqual(urllib.request.urlopen(f"http://{HOST}:8080/", timeout=5).status, 200)
        agent.start()
        set_intention("api", "deny")
        self.wait_output("web", "refused")
        self.assertEqual(sorted(agent.find_processes("envoy_bootstrap")), sorted(proxies))
        agent.cli("job", "stop", "mesh")
        others = {"consul", "nomad", "nomad-client", "outside"}
        wait_for("no service", lambda: set(consul("catalog/services")) == others)
        wait_for("no token", lambda: not consul("acl/tokens?authmethod=nomad-workloads"))


if __name__ == "__main__":
    unittest.main()
