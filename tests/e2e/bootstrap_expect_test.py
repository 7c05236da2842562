#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests when a server bootstraps a cluster, joins one, or abandons its own cluster on `server join`."""
import contextlib
import os
import unittest
from pathlib import Path

from drover import Agent, job, task, wait_for
from require import require, require_program
from servers import Server, agree, health, wait_configured, wait_voters
from servers_in_etcd_test import Etcd, use_etcd

KEY = "r2hx145VXgE2Hltf86XTI2/QIi8qXuj2nFpo/ryXOcw="


def configure(agent: Agent, lines: str) -> None:
    """Replaces bootstrap_expect in the server block."""
    config = Path(agent.config)
    config.write_text(config.read_text().replace("bootstrap_expect = 1", lines)
                      + 'autopilot {\nserver_stabilization_time = "0s"\n}\n')


def gossip(agent: Agent) -> str:
    return f"{agent.ip}:{agent.serf}"


class BootstrapExpect(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(contextlib.ExitStack())

    def start(self, name: str, lines: str = "") -> Server:
        server = self.stack.push(Server(name))
        configure(server, lines)
        server.start(ready=False)
        wait_for("the API responds", lambda: server.process.poll() or health(server, "server"))
        self.assertIsNone(server.process.poll())
        return server

    def test_zero_or_a_join_list_means_join(self) -> None:
        zero = self.start("zero", "bootstrap_expect = 0")
        joiners = [zero, self.start("retry", f'server_join {{ retry_join = ["{gossip(zero)}"] }}'),
                   self.start("start", f'start_join = ["{gossip(zero)}"]')]
        for server in joiners:
            self.assertEqual(health(server, "server"), (500, "No cluster leader"))
        # The three servers in `joiners` do not count towards bootstrap_expect.
        first = [self.start(name, f'bootstrap_expect = 2\nretry_join = ["{gossip(zero)}"]') for name in "ab"]
        wait_voters(first + joiners, 5)
        agree(first + joiners)

    def test_a_server_with_state_keeps_its_cluster(self) -> None:
        other, used = self.start("other"), self.start("used")
        used.put("/v1/var/kept", {"Items": {"value": "1"}})
        used.stop()
        with open(used.config, "a") as config:
            config.write(f'server {{\nbootstrap_expect = 0\nretry_join = ["{gossip(other)}"]\n}}\n')
        used.start(ready=False)
        agree([used])
        self.assertIn("that users wrote", used.cli("server", "join", gossip(other), ok=False).stderr)
        self.assertEqual(used.get("/v1/var/kept")["Items"], {"value": "1"})

    def test_settings_count_as_user_data(self) -> None:
        other = self.start("other")
        for command in ("namespace apply team", "namespace apply -description=ours default",
                        "operator scheduler set-config -scheduler-algorithm=spread",
                        "operator autopilot set-config -min-quorum=3"):
            with self.subTest(command):
                used = self.start("used")
                wait_configured(used)
                used.cli(*command.split())
                self.assertIn("that users wrote", used.cli("server", "join", gossip(other), ok=False).stderr)

    def test_an_unused_server_keeps_its_cluster_unless_alone_and_in_the_same_region(self) -> None:
        unused, other = self.start("unused"), self.start("other")
        far = self.stack.push(Agent(client=False, extra='region = "far"')).start(ready=False)
        wait_for("the other region responds", lambda: health(far, "server"))
        other.cli("server", "join", gossip(far))
        self.assertIn("different clusters", unused.cli("server", "join", gossip(far), ok=False).stderr)
        second = self.start("second", f'retry_join = ["{gossip(unused)}"]')
        wait_voters([unused, second], 2)
        self.assertIn("has other servers", unused.cli("server", "join", gossip(other), ok=False).stderr)
        for server in (unused, other):
            self.assertFalse(Path(server.data_dir, "server.discarded").exists())

    def test_an_unused_lone_server_gives_way_with_its_client(self) -> None:
        first = self.start("first", f'encrypt = "{KEY}"')
        first.put("/v1/var/shared", {"Items": {"value": "1"}})
        lone = self.stack.push(Agent())
        configure(lone, f'encrypt = "{KEY}"')
        lone.start()
        key = first.cli("operator", "gossip", "keyring", "generate").stdout.strip()
        # Rotate the gossip key, so that the key in use differs from the one in the configuration file.
        for agent in (first, lone):
            for arguments in (("install", key), ("use", key), ("remove", KEY)):
                agent.cli("operator", "gossip", "keyring", *arguments)
        self.assertEqual(lone.cli("server", "join", gossip(first)).stdout, "Joined 1 servers successfully\n")
        wait_voters([first], 2)
        first.run_job(job("web", [task()]))
        first.wait_running("web", 1)
        lone.kill9()
        lone.start()
        wait_for("it has the cluster's state", lambda: lone.get("/v1/var/shared?stale")["Items"] == {"value": "1"})

    def test_zero_creates_no_cluster_in_etcd(self) -> None:
        require_program("etcd")
        etcd = self.stack.enter_context(Etcd())
        joiner, first = (self.stack.push(Server(name)) for name in "ab")
        for server in (joiner, first):
            use_etcd(etcd, server)
        configure(joiner, "bootstrap_expect = 0")
        joiner.start(ready=False)
        self.assertEqual(wait_for("the agent exits", joiner.process.poll), 1)
        self.assertIn("etcd has no cluster to join", joiner.log())
        agree([first.start(ready=False)])
        wait_voters([first, joiner.start(ready=False)], 2)


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
