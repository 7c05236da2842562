# SPDX-License-Identifier: Apache-2.0
"""Service discovery with unmodified clients: Consul's Go client, and HAProxy and Prometheus through SRV records. The
job uses dynamic ports, is scaled, and has an instance that becomes unhealthy."""
import http.client
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from typing import Any, Dict, List, Set

from drover import Agent, free_ports, wait_for
from require import require_prepared, require_program

# Resolvers require port 53, so the DNS server gets an otherwise unused loopback address.
NAME_SERVER = "127.53.77.1"

# An HTTP server that responds with its port. Its health check fails while local/ill exists.
SERVER = """
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        text = b'up{port="%d"} 1\\n' % self.server.server_port
        self.send_response(500 if self.path == "/health" and os.path.exists("local/ill") else 200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"""
JOB = """
job "web" {
  update {
    min_healthy_time = "0s"
  }
  GROUPS
}
"""
GROUP = """
  group "NAME" {
    count = COUNT
    network {
      port "http" {}
    }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      tags     = TAGS
      check {
        type     = "http"
        path     = "/health"
        interval = "1s"
        timeout  = "30s"
      }
    }
    task "server" {
      driver = "raw_exec"
      template {
        destination = "local/server.py"
        data        = <<EOT
SERVER
EOT
      }
      config {
        command = "/usr/bin/python3"
        args    = ["local/server.py", "${NOMAD_IP_http}", "${NOMAD_PORT_http}"]
      }
      resources {
        cpu    = 10
        memory = 64
      }
    }
  }
"""


class Clients(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = tempfile.mkdtemp(prefix="drover-discovery-")
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        self.consul, = free_ports(1)
        self.agent = Agent(f"""
client {{ network_interface = "lo" }}
discovery {{
  dns        = "{NAME_SERVER}:53"
  consul_api = "127.0.0.1:{self.consul}"
}}""")
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        self.run_job(1)

    def start(self, command: List[str], **more: Any) -> "subprocess.Popen[str]":
        process = subprocess.Popen(command, **more)

        def end() -> None:
            process.kill()
            process.wait()
            for pipe in (process.stdin, process.stdout):
                if pipe:
                    pipe.close()
        self.addCleanup(end)
        return process

    def write(self, name: str, text: str) -> str:
        path = os.path.join(self.dir, name)
        with open(path, "w") as f:
            f.write(text)
        return path

    def run_job(self, count: int, *flags: str) -> None:
        """Runs two groups with one instance and one with `count`. Waits for the deployment unless -detach is given."""
        groups = "".join(GROUP.replace("NAME", name).replace("COUNT", str(size)).replace("TAGS", tags)
                         for name, size, tags in (("first", 1, '["v1"]'), ("blue", 1, '["v1", "blue"]'),
                                                  ("new", count, '["v2"]')))
        text = JOB.replace("GROUPS", groups).replace("SERVER", SERVER)
        self.agent.cli("job", "run", *flags, self.agent.job_file(text))

    def instances(self, group: str) -> Dict[int, str]:
        """Maps ports to IDs for the group's allocations whose desired status is "run"."""
        allocs = [a for a in self.agent.allocs("web") if a["DesiredStatus"] == "run" and a["TaskGroup"] == group]
        found = [self.agent.get(f"/v1/allocation/{a['ID']}") for a in allocs]
        return {a["AllocatedResources"]["Shared"]["Ports"][0]["Value"]: a["ID"] for a in found}

    def set_unhealthy(self, group: str, ill: bool = True) -> None:
        alloc, = self.instances(group).values()
        path = os.path.join(self.agent.alloc_dir(alloc), "server", "local", "ill")
        if ill:
            open(path, "w").close()
        else:
            os.unlink(path)

    def healthy(self, *groups: str) -> Set[int]:
        return {port for group in groups for port in self.instances(group)}

    def test_consuls_go_client(self) -> None:
        program = require_prepared("go/consul-client")
        # Checks start as critical, and their results can reach the catalog after the deployment has ended.
        wait_for("all checks pass", lambda: len(self.consul_get("/v1/health/service/web?passing")) == 3)
        self.set_unhealthy("new")
        wait_for("the change", lambda: len(self.consul_get("/v1/health/state/critical")) == 1)
        client = self.start([program, f"127.0.0.1:{self.consul}"],
                            stdout=subprocess.PIPE, text=True)
        assert client.stdout
        results: Dict[str, Any] = {}
        while "waiting" not in results:
            results.update(json.loads(client.stdout.readline()))
        first, second, third = (next(iter(self.instances(name))) for name in ("first", "blue", "new"))
        up = [f"127.0.0.1:{first} passing", f"127.0.0.1:{second} passing"]
        self.assertIn("no key-value store", results.pop("kv"))
        in_order = {name: sorted(value) if isinstance(value, list) else value for name, value in results.items()}
        self.assertEqual(in_order, {
            "self": "dc1", "datacenters": ["dc1"], "nodes": 1, "services": {"web": ["blue", "v1", "v2"]},
            "instances": 2, "all": sorted(up + [f"127.0.0.1:{third} critical"]), "passing": sorted(up),
            "filtered": [up[1]], "critical": 1, "node": 3, "waiting": True})
        self.set_unhealthy("new", False)
        changed = json.loads(client.stdout.readline())["changed"]
        self.assertEqual(sorted(changed), sorted(up + [f"127.0.0.1:{third} passing"]))

    def consul_get(self, path: str) -> Any:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.consul}{path}", timeout=30) as answer:
            return json.load(answer)

    def test_haproxy_balances_over_healthy_instances(self) -> None:
        program = require_program("haproxy")
        port, = free_ports(1)
        config = self.write("haproxy.cfg", f"""
defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
resolvers drover
  nameserver agent {NAME_SERVER}:53
  accepted_payload_size 8192
  timeout resolve 100ms
  timeout retry 100ms
  hold valid 100ms
  hold obsolete 0s
frontend all
  bind 127.0.0.1:{port}
  default_backend web
backend web
  balance roundrobin
  server-template web 10 _web._tcp.service.consul resolvers drover init-addr none
""")
        self.start([program, "-db", "-q", "-f", config])

        def reached() -> Set[int]:
            """Sends more requests than there are instances, and returns the ports that responded."""
            ports = set()
            for _ in range(8):
                with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=30) as answer:
                    try:
                        ports.add(int(answer.read().split(b'"')[1]))
                    except http.client.IncompleteRead:  # the instance was stopped in mid-response
                        return set()
            return ports
        wait_for("every instance", lambda: reached() == self.healthy("first", "blue", "new"))
        self.run_job(3)
        self.set_unhealthy("first")
        self.assertEqual(len(self.healthy("blue", "new")), 4)
        wait_for("every healthy one, and no other", lambda: reached() == self.healthy("blue", "new"))
        self.run_job(0, "-detach")
        wait_for("the one that is left", lambda: reached() == self.healthy("blue"))

    def test_prometheus_scrapes_healthy_instances(self) -> None:
        program = require_program("prometheus")
        port, = free_ports(1)
        config = self.write("prometheus.yml", """
global: {scrape_interval: 1s, scrape_timeout: 1s}
scrape_configs:
- job_name: all
  dns_sd_configs: [{names: [web.service.consul], refresh_interval: 1s}]
- job_name: tagged
  dns_sd_configs: [{names: [v2.web.service.consul], refresh_interval: 1s}]
""")
        names = self.write("resolv.conf", f"nameserver {NAME_SERVER}\n")
        # A mount namespace gives Prometheus a resolv.conf that points to drover.
        self.start(["unshare", "-m", "sh", "-ec", 'mount --bind "$1" /etc/resolv.conf; shift; exec "$@"', "sh", names,
                    program, f"--config.file={config}", f"--storage.tsdb.path={self.dir}/data",
                    f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"])

        def scraped(job: str) -> Set[int]:
            query = f"http://127.0.0.1:{port}/api/v1/targets?state=active"
            with urllib.request.urlopen(query, timeout=30) as answer:
                targets = json.load(answer)["data"]["activeTargets"]
            return {int(t["labels"]["instance"].rsplit(":")[-1]) for t in targets
                    if t["labels"]["job"] == job and t["health"] == "up"}
        wait_for("every instance", lambda: scraped("all") == self.healthy("first", "blue", "new"))
        wait_for("those with the tag", lambda: scraped("tagged") == self.healthy("new"))
        self.run_job(3)
        self.set_unhealthy("first")
        wait_for("the healthy ones", lambda: scraped("all") == self.healthy("blue", "new"))
        wait_for("the new ones with the tag", lambda: scraped("tagged") == self.healthy("new"))


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("skipped: only root may have port 53")
        sys.exit(77)
    unittest.main(verbosity=2)
