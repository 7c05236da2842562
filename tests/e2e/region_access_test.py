# SPDX-License-Identifier: Apache-2.0
"""ACLs replicate from the authoritative region, and keep working while that region is unreachable."""
import json
import unittest
from typing import Any

from drover import Agent, wait_for

SECRET = "5b2f9d0e-1111-4000-8000-0123456789ab"


class RegionAccess(unittest.TestCase):
    def setUp(self) -> None:
        self.west = Agent('region = "west"\nname = "w"\nacl { enabled = true }', client=False)
        self.addCleanup(self.west.destroy)
        self.east = Agent(f"""
region = "east"
name   = "e"
acl {{
  enabled           = true
  replication_token = "{SECRET}"
}}
server {{
  authoritative_region = "west"
  retry_join           = ["127.0.0.1:{self.west.serf}"]
  retry_interval       = "1s"
}}""", client=False)
        self.addCleanup(self.east.destroy)
        self.west.start(ready=False)
        self.east.start(ready=False)
        wait_for("both regions are known", lambda: self.east.get("/v1/regions") == ["east", "west"])
        # East forwards the bootstrap to west.
        wait_for("bootstrap", lambda: self.cli(self.east, "", "acl", "bootstrap", "-", stdin=SECRET).returncode == 0)

    def cli(self, agent: Agent, token: str, *args: str, ok: bool = False, stdin: str | None = None) -> Any:
        return agent.cli(*args, ok=ok, stdin=stdin, env={"NOMAD_TOKEN": token})

    def make_token(self, *flags: str) -> Any:
        return json.loads(self.cli(self.east, SECRET, "acl", "token", "create", "-json", *flags, ok=True).stdout)

    def may(self, agent: Agent, token: Any) -> bool:
        return bool(self.cli(agent, token["SecretID"], "node", "status").returncode == 0)

    def test_acls_replicate_from_the_authoritative_region(self) -> None:
        west, east = self.west, self.east
        wait_for("the first token holds in the east", lambda: self.may(east, {"SecretID": SECRET}))
        self.cli(east, SECRET, "acl", "policy", "apply", "look", "-", ok=True, stdin='node { policy = "read" }')
        self.assertIn("look", self.cli(west, SECRET, "acl", "policy", "list").stdout)
        everywhere, here = self.make_token("-policy", "look", "-global"), self.make_token("-policy", "look")
        for agent in (west, east):
            wait_for("the global token", lambda: self.may(agent, everywhere))
        self.assertTrue(self.may(east, here))
        self.assertFalse(self.may(west, here))

        self.cli(east, SECRET, "namespace", "apply", "shop", ok=True)
        for agent in (west, east):
            wait_for("the namespace", lambda: "shop" in self.cli(agent, SECRET, "namespace", "list").stdout)

        self.cli(east, SECRET, "node", "pool", "apply", "-", ok=True, stdin='node_pool "gpu" {}')
        self.cli(west, SECRET, "node", "pool", "info", "gpu", ok=True)
        wait_for("the pool", lambda: "gpu" in self.cli(east, SECRET, "node", "pool", "list").stdout)
        self.cli(east, SECRET, "node", "pool", "delete", "gpu", ok=True)
        wait_for("its removal", lambda: "gpu" not in self.cli(east, SECRET, "node", "pool", "list", ok=True).stdout)

        # East works without west, also after a restart, and replication resumes when west returns.
        west.kill9()
        east.kill9()
        east.start(ready=False)
        wait_for("the east answers", lambda: self.may(east, everywhere))
        lost = self.cli(east, SECRET, "acl", "policy", "delete", "look")
        self.assertIn('region "west"', lost.stderr)
        west.start(ready=False)
        wait_for("the west answers", lambda: self.may(west, everywhere))
        self.cli(west, SECRET, "acl", "token", "delete", everywhere["AccessorID"], ok=True)
        wait_for("the token is gone in the east", lambda: not self.may(east, everywhere))
        self.assertTrue(self.may(east, here))


if __name__ == "__main__":
    unittest.main()
