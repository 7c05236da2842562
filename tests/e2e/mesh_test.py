# SPDX-License-Identifier: Apache-2.0
"""drover's part of Consul service mesh: registrations, proxy bootstrap, access to Consul from a network namespace, and
transparent proxy rules. Consul is real, behind fake_consul_proxy.py. Envoy and its bootstrap command are fakes;
real_mesh.py runs the real ones.

Runs in its own network namespace, like network_test.py.
"""
import json
import os
import socketserver
import sys
import threading
import unittest
from typing import Any

import network_test
from network_test import setUpModule, tearDownModule  # noqa: F401

from consul import VERSION_CONSTRAINT, Consul
from drover import Agent, wait_for
from fake_consul_proxy import ENVOY_VERSION, REGISTER, FakeConsulProxy

# A fake `consul connect envoy -bootstrap` that prints its flags and environment.
CONSUL_PROGRAM = """
import json, os, sys
if os.path.exists(os.path.dirname(sys.argv[0]) + "/broken"):
    sys.exit("no such proxy")
print(json.dumps(dict([word[1:].split("=", 1) for word in sys.argv if "=" in word], env=dict(os.environ))))
"""
# A fake Envoy that listens on its ports, and repeatedly reports whether the gRPC address speaks HTTP/2 or echoes.
PROXY = """
import json, os, socket, sys, time
print(sys.argv[1], open("secrets/envoy_bootstrap.json").read(), end="", flush=True)
grpc = json.load(open("secrets/envoy_bootstrap.json"))["grpc-addr"]
held = [socket.create_server(("", int(port))) for port in sys.argv[2:]]
while grpc.startswith("unix://"):
    try:
        with socket.socket(socket.AF_UNIX) as to:
            to.connect(grpc.removeprefix("unix://"))
            to.shutdown(socket.SHUT_WR)
            if to.makefile("rb").read(4)[3:] == bytes([4]):
                print("HTTP/2 SETTINGS", flush=True)
        with socket.socket(socket.AF_UNIX) as to:
            to.connect(grpc.removeprefix("unix://"))
            to.sendall(b"x" * 100_000)
            to.shutdown(socket.SHUT_WR)
            print("echo", len(to.makefile("rb").read()), flush=True)
    except OSError:
        pass
    time.sleep(0.2)
time.sleep(3600)
"""
SERVER = 'args = ["-m", "http.server", "8000"]'


def program(text: str, *args: str) -> str:
    return f"args = {json.dumps(['-c', text, *args])}"


def job(connect: str, main: str = SERVER, ports: str = "", name: str = "api", more: str = "") -> str:
    task = f'task "main" {{\n driver = "raw_exec"\n config {{\n command = "/usr/bin/python3"\n {main}\n }}\n }}'
    proxy = "" if "native" in connect else f"""sidecar_task {{
          driver = "raw_exec"
          user   = "nobody"
          config {{
            command = "/usr/bin/python3"
            {program(PROXY, "${meta.connect.sidecar_image}", *ports.split())}
          }}
        }}"""
    return f"""
job "{name}" {{
  update {{ min_healthy_time = "1ms" }}
  group "g" {{
    network {{ mode = "bridge" }}
    {VERSION_CONSTRAINT}
    service {{
      name = "{name}"
      port = "8000"
      tags = ["v1"]
      {more}
      connect {{
        {connect}
        {proxy}
      }}
    }}
    {task if main else ""}
  }}
}}"""


class Echo(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(self.rfile.read())


class Mesh(unittest.TestCase):
    def setUp(self) -> None:
        self.consul = Consul(self)
        self.proxy = FakeConsulProxy(self, self.consul)

    def start_echo(self) -> str:
        """Returns the address of an echo server, which shows whether the gRPC relay loses bytes."""
        grpc = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo)
        grpc.daemon_threads = True
        threading.Thread(target=grpc.serve_forever, daemon=True).start()
        self.addCleanup(grpc.server_close)
        self.addCleanup(grpc.shutdown)
        return f"127.0.0.1:{grpc.server_address[1]}"

    def start_agent(self, grpc_address: str = "", **clusters: FakeConsulProxy) -> None:
        blocks = ""
        for name, proxy in {"default": self.proxy, **clusters}.items():
            blocks += f"""
consul {{
  name         = "{name}"
  address      = "127.0.0.1:{proxy.port}"
  grpc_address = "{grpc_address}"
  token        = "{proxy.consul.token}"
  service_identity {{ aud = ["consul.io"] }}
}}"""
        self.agent = agent = Agent(network_test.config() + blocks)
        self.addCleanup(agent.destroy)
        os.chmod(agent.dir, 0o755)
        with open(os.path.join(agent.dir, "consul"), "w") as f:
            f.write(f"#!{sys.executable}{CONSUL_PROGRAM}")
        os.chmod(f.name, 0o755)
        agent.env["PATH"] = f"{agent.dir}:{agent.env['PATH']}"
        agent.start()
        self.addCleanup(agent.stop_jobs)

    def run_job(self, text: str, name: str = "api") -> Any:
        self.agent.cli("job", "run", self.agent.job_file(text))
        return self.agent.get(f"/v1/allocation/{self.agent.wait_running(name, 1)[0]['ID']}")

    def logs(self, alloc: Any, task: str, *until: str) -> str:
        def text() -> str:
            out: str = self.agent.cli("alloc", "logs", alloc["ID"], task, ok=False).stdout
            return out if out.endswith("\n") and all(word in out for word in until) else ""
        return str(wait_for(f"{task} says {until}", text))

    def told(self, name: str) -> dict[str, Any]:
        """Returns the latest registration request for a service that Consul has accepted."""
        wait_for(name, lambda: self.consul.named(name))
        return dict([body for body in self.proxy.bodies(REGISTER) if body["Name"] == name][-1])

    def test_a_sidecar_lifecycle(self) -> None:
        self.start_agent(self.start_echo())
        agent, consul = self.agent, self.consul
        upstream = """sidecar_service {
          proxy {
            upstreams {
              destination_name = "the-db"
              local_bind_port  = 5432
            }
            upstreams {
              destination_name   = "cache"
              datacenter         = "dc1"
              local_bind_address = "127.0.0.2"
              local_bind_port    = 6379
              mesh_gateway { mode = "local" }
              config { connect_timeout_ms = 0 }
            }
          }
        }"""
        main = program("import sys, time; print(sys.argv[1], flush=True); time.sleep(3600)",
                       "${NOMAD_UPSTREAM_ADDR_the_db}")
        alloc = self.run_job(job(upstream, main, ports="${NOMAD_PORT_connect_proxy_api}"))
        statuses = {check["Name"]: check["Status"] for check in consul.checks("api-sidecar-proxy")}
        # No wait is needed here, because the deployment has already waited for this check to pass.
        self.assertEqual(statuses["Connect Sidecar Listening"], "passing")
        wait_for("the alias check passes", lambda: consul.statuses("api-sidecar-proxy") == ["passing", "passing"])
        [port] = alloc["AllocatedResources"]["Shared"]["Ports"]
        sidecar, service = self.told("api-sidecar-proxy"), self.told("api")
        proxy = sidecar["Proxy"]
        self.assertEqual((sidecar["Kind"], sidecar["Port"], sidecar["Tags"]), ("connect-proxy", port["Value"], ["v1"]))
        self.assertEqual((proxy["DestinationServiceID"], proxy["LocalServicePort"], proxy["Config"]["bind_port"]),
                         (service["ID"], 8000, port["Value"]))
        self.assertEqual(proxy["Upstreams"], [
            {"DestinationName": "the-db", "LocalBindPort": 5432},
            {"DestinationName": "cache", "Datacenter": "dc1", "LocalBindAddress": "127.0.0.2", "LocalBindPort": 6379,
             "MeshGateway": {"Mode": "local"}, "Config": {"connect_timeout_ms": 0}}])
        self.assertEqual(sidecar["Checks"][1]["AliasService"], service["ID"])
        self.logs(alloc, "main", "127.0.0.1:5432")
        image, asked = self.logs(alloc, "connect-proxy-api", "echo 100000").splitlines()[0].split(" ", 1)
        self.assertEqual(image, f"docker.io/envoyproxy/envoy:v{ENVOY_VERSION}")
        self.assertEqual(json.loads(asked)["proxy-id"], sidecar["ID"])
        self.assertEqual(self.proxy.logins[json.loads(asked)["env"]["CONSUL_HTTP_TOKEN"]]["nomad_service"], "api")
        self.assertNotIn(consul.token, asked)

        # A restarted agent restores the proxy's gRPC relay, and does not deregister its service.
        calls = len(self.proxy.requests)
        agent.kill9()
        agent.start()
        echoes = self.logs(alloc, "connect-proxy-api", "echo").count("echo 100000")
        wait_for("more echoes", lambda: self.logs(alloc, "connect-proxy-api", "echo").count("echo 100000") > echoes + 1)
        self.assertEqual([call for call in self.proxy.requests[calls:] if "deregister/_nomad-task" in call.path], [])

        # A tag change is an in-place update, and the output of `job inspect` plans without a diff.
        self.run_job(job(upstream, main, ports="${NOMAD_PORT_connect_proxy_api}").replace("v1", "v2"))
        wait_for("the new tags", lambda: [one["Tags"] for one in consul.named("api-sidecar-proxy")] == [["v2"]])
        again = agent.put("/v1/job/api/plan", dict(json.loads(agent.cli("job", "inspect", "api").stdout), Diff=True))
        self.assertEqual(again["Diff"]["Type"], "None")
        self.assertEqual([[task["Restarts"] for task in one["TaskStates"].values()] for one in agent.allocs("api")],
                         [[0, 0]])
        agent.cli("job", "stop", "api")
        wait_for("nothing is left", lambda: not (consul.named("api") or consul.named("api-sidecar-proxy")
                                                 or self.proxy.logins))

    def test_a_transparent_proxy_survives_crashes_at_each_failpoint(self) -> None:
        main = program("""
import socket, time
while ":3A99 " not in open("/proc/net/tcp").read():  # until the proxy listens at 15001
    time.sleep(0.1)
for port in 80, 81:
    try:
        socket.create_connection(("240.0.0.1", port), 1)
        print(port, "taken", flush=True)
    except OSError:
        print(port, "left alone", flush=True)
time.sleep(3600)""")
        transparent = """sidecar_service {
          proxy {
            transparent_proxy {
              uid                    = "65534"
              no_dns                 = true
              exclude_outbound_ports = [81]
            }
          }
        }"""
        self.start_agent()
        agent = self.agent
        agent.kill9()
        agent.start(env={"DROVER_FAILPOINT": "hook/transparent_proxy:1"})
        text = job(transparent, main, ports="${NOMAD_PORT_connect_proxy_api} 15001")
        agent.cli("job", "run", "-detach", agent.job_file(text), ok=False)
        # Crash the agent before and after the hooks' prestart step, and when the task is running.
        for place in ("transparent_proxy:2", "connect:1", "connect:2", "connect:3"):
            agent.process.wait(60)
            agent.start(ready=False, env={"DROVER_FAILPOINT": "hook/" + place})
        agent.process.wait(60)
        agent.start()
        [alloc] = agent.wait_running("api", 1)
        self.assertEqual(self.logs(alloc, "main", "81"), "80 taken\n81 left alone\n")
        # The proxy task logs this line once it has reached the gRPC port that Consul advertises.
        self.logs(alloc, "connect-proxy-api", "HTTP/2 SETTINGS")
        proxy = self.told("api-sidecar-proxy")["Proxy"]
        self.assertEqual((proxy["Mode"], proxy["TransparentProxy"]["OutboundListenerPort"]), ("transparent", 15001))
        self.assertEqual([task["Restarts"] for task in agent.allocs("api")[0]["TaskStates"].values()], [0, 0])

        agent.kill9()
        agent.start(env={"DROVER_FAILPOINT": "hook/connect:2"})  # crashes when the proxy is being stopped
        agent.cli("job", "stop", "-detach", "api", ok=False)
        agent.process.wait(60)
        agent.start()
        agent.wait_status("api", "complete")
        wait_for("nothing is left", lambda: not (self.consul.named("api") or self.consul.named("api-sidecar-proxy")
                                                 or self.proxy.logins))

    def test_a_gateway_retries_a_failed_bootstrap(self) -> None:
        self.start_agent()
        broken = os.path.join(self.agent.dir, "broken")
        open(broken, "w").close()
        text = job("""gateway {
          ingress {
            listener {
              port = 8000
              service { name = "api" }
            }
          }
        }""", main="", name="door").replace("network {", 'restart {\n delay = "200ms"\n attempts = 999\n }\n network {')
        self.agent.cli("job", "run", "-detach", self.agent.job_file(text))
        wait_for("the reason", lambda: "exited with code 1: no such proxy" in str(self.agent.allocs("door")))
        os.remove(broken)
        self.logs(self.agent.wait_running("door", 1)[0], "connect-ingress-door", '"gateway": "ingress"')
        self.assertEqual(self.proxy.bodies("/v1/config"), [
            {"Kind": "ingress-gateway", "Name": "door", "Listeners": [{"Port": 8000, "Services": [{"Name": "api"}]}]}])
        told = self.told("door")
        self.assertEqual((told["Kind"], told["Proxy"]["Config"]["envoy_gateway_bind_addresses"]),
                         ("ingress-gateway", {"api": {"address": "0.0.0.0", "port": 8000}}))

    def test_a_native_task_of_another_cluster(self) -> None:
        east = FakeConsulProxy(self, Consul(self))
        self.start_agent(east=east)
        main = program("""
import os, socket, time
to = socket.socket(socket.AF_UNIX)
to.connect(os.environ["CONSUL_HTTP_ADDR"].removeprefix("unix://"))
token = os.environ["CONSUL_HTTP_TOKEN"]
to.sendall(f"GET /v1/agent/services HTTP/1.0\\r\\nX-Consul-Token: {token}\\r\\n\\r\\n".encode())
print(to.makefile().read(), flush=True)
time.sleep(3600)""")
        text = job("native = true", main, more='cluster = "east"')
        alloc = self.run_job(text.replace("attr.consul", "attr.consul.east"))
        self.logs(alloc, "main", "200 OK", '"Service":"api"')
        [told] = east.consul.services().values()
        self.assertEqual((told["Connect"], self.consul.named("api")), ({"Native": True}, []))
        self.agent.kill9()
        self.agent.start()
        self.agent.cli("job", "stop", "api")
        wait_for("nothing is left", lambda: not east.consul.services() and not east.logins)


if __name__ == "__main__":
    unittest.main()
