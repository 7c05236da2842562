#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Cloud auto-join against a fake cloud, and `config validate`. tests/e2e/compat covers Consul and exec=."""
import contextlib
import os
import unittest
from types import SimpleNamespace

from drover import Agent, wait_for
from fake_cloud import QUERIES, FakeCloud
from require import require


class AutoJoin(unittest.TestCase):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        self.stack = self.enterContext(contextlib.ExitStack())
        self.cloud = FakeCloud()
        self.addCleanup(self.cloud.close)

    def start(self, number: int, role: str, query: str, more: str = "") -> Agent:
        host = SimpleNamespace(address=f"127.0.46.{number}", enter=[])
        agent = self.stack.push(Agent(f"""
name = "{role}{number}"
ports {{ rpc = 4647, serf = 4648 }}
server {{ bootstrap_expect = 2, min_heartbeat_ttl = "1s" }}
{role} {{ server_join {{ retry_join = ["{query}"], retry_interval = "1s", {more} }} }}
""", server=role == "server", client=role == "client", env=self.cloud.environment, host=host))
        return agent.start(ready=False, env={"TMPDIR": agent.dir})  # identifies its child processes

    def test_a_client_follows_replaced_servers(self) -> None:
        old = [self.start(1, "server", QUERIES["aws"]), self.start(2, "server", QUERIES["gce"])]
        wait_for("a warning", lambda: "no instance matches provider=aws" in old[0].log())
        self.cloud.addresses = [server.ip for server in old]
        wait_for("a leader", lambda: old[0].get("/v1/status/leader"))
        client = self.start(3, "client", QUERIES["azure"], "retry_max = 1")
        client.wait_ready()

        for server in old:
            server.kill9()
        wait_for("a failed attempt, which must not stop the agent", lambda: "cannot find servers" in client.log())
        new = [self.start(number, "server", QUERIES["aws"]) for number in (4, 5)]
        self.cloud.addresses = [server.ip for server in new]
        wait_for("the node", lambda: [node["Status"] for node in new[0].get("/v1/nodes")] == ["ready"])

    def test_a_server_of_another_region_refers_a_client_to_its_own(self) -> None:
        def join(role: str, port: int) -> str:
            return f'{role} {{ server_join {{ retry_join = ["exec=echo 127.0.0.1:{port}"], retry_interval = "1s" }} }}'

        home = self.stack.push(Agent(client=False)).start(ready=False)
        other = self.stack.push(Agent('region = "eu"\n' + join("server", home.serf), client=False)).start(ready=False)
        client = self.stack.enter_context(Agent(join("client", other.rpc), server=False))
        self.assertEqual(client.get("/v1/agent/servers"), [f"127.0.0.1:{home.rpc}"])

    def test_a_hanging_program_ends_with_the_agent(self) -> None:
        server = self.start(1, "server", "exec=sleep 3600")
        server.wait_processes("sleep 3600", 1)
        server.stop()
        wait_for("its end", lambda: not server.processes())

    def validate(self, config: str, code: int, *expected: str, server: bool = True) -> None:
        agent = self.stack.push(Agent(config, server=server, env=self.cloud.environment))
        done = agent.cli("config", "validate", agent.config, ok=False)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertNotIn("s3cret", done.stderr)
        for text in expected:
            self.assertIn(text, done.stderr)

    def test_validate_reports_all_errors_at_once(self) -> None:
        self.validate("""
ports { rpc = 5000, serf = 5000 }
consul { address = "ftp://127.0.0.1" }
tls { rpc = true, ca_file = "/a", cert_file = "/b", key_file = "/c", tls_min_version = "ssl3" }
client { fingerprint "cpu" {} }
server {
  encrypt         = "s3cret"
  raft_multiplier = 11
  retry_join      = ["provider=linode api_token=s3cret", "exec=", "127.0.0.1:port"]
  start_join      = ["provider=aws secret_access_key=s3cret"]
  log { engine = "etcd", endpoints = ["http://127.0.0.1:1"], password = "s3cret" }
}""", 1, "rpc and serf", "consul.address", "ssl3", 'fingerprint "cpu"', "server.encrypt", "raft_multiplier", "linode",
                      "names no program", "127.0.0.1:port", "only in server_join.retry_join", "username and password")

    def test_validate_checks_plugin_blocks(self) -> None:
        self.validate('plugin "docker" { config { allow_priviledged = true } }', 1, "allow_priviledged", server=False)
        self.validate('plugin "docker" { config { allow_privileged = true } }\nplugin "podman" {}', 0,
                      'plugin "podman" has a configuration block but no executable', server=False)

    def test_validate_warns_of_what_depends_on_the_machine(self) -> None:
        self.validate("""
tls { rpc = true, ca_file = "/no/ca", cert_file = "/no/cert", key_file = "/no/key" }
consul { ssl = true, ca_file = "/no/consul-ca", enabled = false }
client {
  network_interface = "nic9"
  host_volume "data" { path = "/no/data" }
  server_join { retry_join = ["exec=/no/program s3cret"] }
}""", 0, "tls: ", "/no/consul-ca", "consul.enabled", "nic9", "/no/data", "/no/program", server=False)
        self.validate("server { bootstrap_expect = 3 }", 0, "looks for servers in the Consul")
        self.validate("consul { client_auto_join = false }", 0, "node config -update-servers", server=False)


if __name__ == "__main__":
    unittest.main(verbosity=2)
