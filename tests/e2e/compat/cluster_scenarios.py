# SPDX-License-Identifier: Apache-2.0
"""Forming clusters through Consul and exec=, and the agent configurations that go with it."""
import hashlib
import json
import os
import signal
import uuid
from pathlib import Path
from typing import Any

from consul import Consul
from drover import wait_for
from require import require, require_program
from scenario import CLIENT_OPTIONS, NO_CONSUL, TARGET, Scenario, differs, nomad_cgroups, remove_nomad_cgroups
from token_agent import TokenAgent


def retry_join(entry: str, more: str = "") -> str:
    return f'server_join {{\n retry_join = [{json.dumps(entry)}]\n retry_interval = "1s"\n {more}\n}}\n'


def members(agent: TokenAgent) -> dict[str, Any]:
    return {member["Name"].removesuffix(".global"): member for member in agent.get("/v1/agent/members")["Members"]}


def stored_checks(consul: Consul) -> list[dict[str, Any]]:
    """Reads the definitions of checks from Consul's data directory, since its API does not show them."""
    stored = [json.loads(path.read_text()) for path in (consul.dir / "data/checks").iterdir() if path.is_file()]
    return [{**check["ChkType"], "Name": check["Check"]["Name"]} for check in stored]


class Clustering(Scenario):
    """Each agent has its own loopback address and the default ports, since discovered addresses have no port."""

    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        if TARGET == "nomad":
            self.addCleanup(remove_nomad_cgroups, nomad_cgroups())
        self.count = 0

    def make(self, name: str, *, server: str | None = None, client: str | None = None,
             top: str = NO_CONSUL) -> TokenAgent:
        """Configures an agent with the roles whose block is given, and directs `self.cli` to it."""
        self.agent = agent = TokenAgent()
        self.addCleanup(agent.destroy)
        if TARGET == "nomad":
            agent.program = require_program("nomad")
        self.count += 1
        agent.ip, agent.http = f"127.0.46.{self.count}", 4646
        agent.env.update(TMPDIR=agent.dir, CHECKPOINT_DISABLE="1", NOMAD_CLI_SHOW_HINTS="false",
                         CONSUL_HTTP_ADDR=f"unix://{agent.dir}/no-consul.sock")
        Path(agent.config).write_text(f"""
name      = "{name}"
data_dir  = "{agent.data_dir}"
bind_addr = "{agent.ip}"
disable_update_check = true
advertise {{ http = "{agent.ip}", rpc = "{agent.ip}", serf = "{agent.ip}" }}
server {{
  enabled           = {json.dumps(server is not None)}
  min_heartbeat_ttl = "1s"
  {server or ""}
}}
client {{
  enabled           = {json.dumps(client is not None)}
  cgroup_parent     = "{agent.cgroup}"
  cpu_total_compute = 1000
  {CLIENT_OPTIONS}
  {client or ""}
}}
{top}
""")
        return agent

    def start(self, name: str, env: dict[str, str] | None = None, **blocks: str) -> TokenAgent:
        agent = self.make(name, **blocks)
        agent.start(ready=False, env=env)
        return agent

    def wait_nodes(self, server: TokenAgent, *names: str) -> None:
        self.wait_equal(lambda: sorted(node["Name"] for node in server.get("/v1/nodes") if node["Status"] == "ready"),
                        list(names))

    def test_agents_find_each_other_in_consul(self) -> None:
        consul = Consul(self)
        environment = {"CONSUL_HTTP_ADDR": f"127.0.0.1:{consul.port}", "CONSUL_HTTP_TOKEN": consul.token}
        block = f"""consul {{
  address                = "127.0.0.1:{consul.port}"
  token                  = "{consul.token}"
  server_serf_check_name = "gossip"
  server_failures_before_critical = 3
}}"""
        first, _ = (self.start(name, server="bootstrap_expect = 3", top=block) for name in "ab")
        self.start("c", environment, server="bootstrap_expect = 3", top="")
        self.wait_equal(lambda: len(first.get("/v1/status/peers")), 3)
        self.start("worker", environment, client="", top="")
        self.wait_nodes(first, "worker")
        self.wait_equal(lambda: {s["Tags"][0]: s["Port"] for s in consul.named("nomad") if s["Address"] == first.ip},
                        {"http": 4646, "rpc": 4647, "serf": 4648})
        self.wait_equal(lambda: {check["Name"]: check["FailuresBeforeCritical"] for check in stored_checks(consul)
                                 if first.ip in check["TCP"] + check["HTTP"]},
                        {"gossip": 0, "Nomad Server RPC Check": 0, "Nomad Server HTTP Check": 3})

    def test_checks_use_the_bind_address_by_default(self) -> None:
        consul = Consul(self)
        for name in ("false", "true"):
            agent = self.make(name, server="bootstrap_expect = 1", top=f"""consul {{
  address = "127.0.0.1:{consul.port}", token = "{consul.token}", server_auto_join = false
  checks_use_advertise = {name}, server_serf_check_name = "{name}"
}}""")
            file = Path(agent.config)
            file.write_text(file.read_text().replace(f'serf = "{agent.ip}"', f'serf = "{agent.ip}:5648"'))
            agent.start(ready=False)
        self.wait_equal(lambda: {check["Name"]: check["TCP"] for check in stored_checks(consul)
                                 if check["Name"] in ("false", "true")},
                        {"false": "127.0.46.1:4648", "true": "127.0.46.2:5648"})

    def test_a_client_finds_replaced_servers_in_consul(self) -> None:
        consul = Consul(self)
        block = f'consul {{ address = "127.0.0.1:{consul.port}", token = "{consul.token}", server_service_name = "s" }}'
        block += '\nleave_on_interrupt = true\nautopilot { server_stabilization_time = "100ms" }'
        old = self.start("old", server="bootstrap_expect = 1", top=block)
        client = self.start("worker", client="", top=block)
        self.wait_nodes(old, "worker")
        client.process.send_signal(signal.SIGSTOP)  # it must not learn of the new server from the old one
        new = self.start("new", server="bootstrap_expect = 0", top=block)
        self.wait_equal(lambda: [peer["Voter"] for peer in new.get("/v1/operator/raft/configuration")["Servers"]],
                        [True, True])
        old.stop()
        client.process.send_signal(signal.SIGCONT)
        self.wait_equal(lambda: client.get("/v1/status/leader"), f"{new.ip}:4647")

    def test_exec_join_tags_and_force_leave(self) -> None:
        join = retry_join("exec=echo 127.0.46.1 127.0.46.2")
        first = self.start("a", server="bootstrap_expect = 2\n" + join)
        self.start("b", server="bootstrap_expect = 2\n" + join)
        self.start("worker", client=join)
        self.wait_nodes(first, "worker")

        extra = self.start("c", server='bootstrap_expect = 2, non_voting_server = true, redundancy_zone = "z1", '
                                       'upgrade_version = "2.0.0"')
        self.wait_equal(lambda: list(members(extra)), ["c"])
        self.cli("server-join", first.ip)
        self.wait_equal(lambda: sorted(members(first)), ["a", "b", "c"])
        self.assert_has(members(first)["c"]["Tags"], nonvoter="1", ap_zone="z1", ap_version="2.0.0")
        extra.kill9()
        self.agent = first
        self.cli("server-force-leave", "-prune", "c.global")
        self.wait_equal(lambda: sorted(members(first)), ["a", "b"])
        self.assertEqual(first.status("PUT", "/v1/agent/force-leave?node=c.global"), 200)

    def test_retry_max_stops_the_agent(self) -> None:
        join = retry_join("exec=false", "retry_max = 1")
        for agent in (self.start("a", server="bootstrap_expect = 3\n" + join), self.start("worker", client=join)):
            self.assertEqual(wait_for("the agent exits", agent.process.poll), 1)
            self.assertIn(differs(nomad="max join retry exhausted", drover="retry_max reached"), agent.log())

    def test_node_config_sets_the_servers(self) -> None:
        server = self.start("a", server="bootstrap_expect = 1")
        self.wait_nodes(server)
        client = self.start("worker", client="")
        self.wait_equal(lambda: client.get("/v1/agent/servers"), [])
        self.assertEqual(client.status("PUT", "/v1/agent/servers"), 400)
        self.assertEqual(server.status("PUT", f"/v1/agent/servers?address={server.ip}"), 501)
        self.cli("node", "config", code=1)
        self.cli("node", "config", "-update-servers", client.ip, code=1, error="400")
        self.cli("node", "config", "-update-servers", server.ip)
        self.assertEqual(self.cli("node", "config", "-servers").split(), [f"{server.ip}:4647"])
        self.wait_nodes(server, "worker")

    def test_older_syntax_and_tuning_keys(self) -> None:
        loopback = json.dumps('{{ GetAllInterfaces | include "network" "127.0.0.0/8" | attr "name" }}')
        server = "bootstrap_expect = 1, enable_event_broker = false, raft_multiplier = 2"
        agent = self.make("a", server=server, client=f"""
network_interface = {loopback}
no_host_uuid      = false
host_network "local" {{ interface = {loopback} }}
host_volume {{ "data" = {{ path = "/usr" }} }}
""", top=NO_CONSUL.replace("{", "{ enabled = true") + """
plugin = { "raw_exec" = { config = { enabled = true } } }
autopilot { enable_redundancy_zones = true }
""")
        self.cli("config", "validate", agent.config)
        self.wait_nodes(agent.start(ready=False), "a")
        self.wait_equal(lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "raw_exec"), True)
        node = agent.get("/v1/node/" + agent.get("/v1/nodes")[0]["ID"])
        self.assertEqual(node["Attributes"]["unique.network.ip-address"], "127.0.0.1")
        self.assertIn(("lo", "local"), [(network["Device"], address["Alias"])
                                        for network in node["NodeResources"]["NodeNetworks"]
                                        for address in network["Addresses"] or ()])
        self.assertEqual(node["HostVolumes"]["data"]["Path"], "/usr")
        sources = map(Path, ("/sys/class/dmi/id/product_uuid", "/etc/machine-id", "/proc/sys/kernel/random/boot_id"))
        host = next(uuid.UUID(text) for path in sources
                    if path.exists() and len(text := path.read_text().strip()) >= 32)
        self.assertEqual(node["ID"], str(uuid.UUID(bytes=hashlib.sha512(str(host).encode()).digest()[:16])))
        self.assertTrue(agent.get("/v1/operator/autopilot/configuration")["EnableRedundancyZones"])
        # Nomad opens the stream and then ends it, which a client cannot tell from a lost connection.
        self.assertEqual(agent.status("GET", "/v1/event/stream"), differs(nomad=200, drover=500))

    def test_dev_mode_overrides_enabled_false(self) -> None:
        agent = self.make("a")
        agent.dev = True
        self.wait_nodes(agent.start(ready=False), "a")

    def test_volumes_are_removed_with_their_node(self) -> None:
        # When all nodes fall silent together, drover also waits for failover_heartbeat_ttl.
        server = self.start("a", server='bootstrap_expect = 1, heartbeat_grace = "1s", failover_heartbeat_ttl = "5s"')
        self.wait_nodes(server)
        clients = [self.start(name, client=f'servers = ["{server.ip}"], gc_volumes_on_node_gc = {name}')
                   for name in ("false", "true")]
        self.wait_nodes(server, "false", "true")
        for node in server.get("/v1/nodes"):
            volume = {"Name": node["Name"], "NodeID": node["ID"], "HostPath": "/usr", "Namespace": "default"}
            wait_for("the volume", lambda: server.put("/v1/volume/host/register", {"Volume": volume}))
        for client in clients:
            client.kill9()
        self.wait_equal(lambda: server.put("/v1/system/gc") or server.get("/v1/nodes"), [])
        self.assertEqual([volume["Name"] for volume in server.get("/v1/volumes?type=host")], ["false"])
        if TARGET == "drover":
            self.assertIn("no node is sending heartbeats", server.log())
