#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Gossip membership from the CLI: members, join, force-leave, key rotation and graceful leave."""
import os
import signal
import sys
import unittest

from drover import Agent, wait_for

KEY = "r2hx145VXgE2Hltf86XTI2/QIi8qXuj2nFpo/ryXOcw="


class Server(Agent):  # type: ignore[misc]
    """A server that never bootstraps, since servers of different clusters refuse to join each other."""

    def __init__(self, name: str, more: str = "", region: str = "global") -> None:
        super().__init__(client=False, extra=f'name = "{name}"\nregion = "{region}"\nleave_on_interrupt = true\n'
                                             f'server {{\n  bootstrap_expect = 9\n  encrypt = "{KEY}"\n{more}\n}}\n')
        self.env["CONSUL_HTTP_ADDR"] = f"unix://{self.dir}/no-consul.sock"  # keeps auto-join away from a real one

    def __enter__(self) -> "Server":
        self.start(ready=False)
        wait_for("the agent answers", lambda: self.get("/v1/agent/members"))
        return self

    def members(self) -> dict[str, str]:
        rows = [line.split() for line in self.cli("server", "members").stdout.splitlines()]
        return {row[0]: row[3] for row in rows[1:] if len(row) > 3 and row[2].isdigit()}

    def wait_members(self, **status: str) -> None:
        wanted = {name.replace("_", "."): state for name, state in status.items()}
        wait_for(f"{wanted}", lambda: self.members() == wanted or None)


class Members(unittest.TestCase):
    def test_servers_come_fail_and_leave(self) -> None:
        with Server("a") as a, Server("b", f'retry_join = ["127.0.0.1:{a.serf}"]') as b, Server("c", region="eu") as c:
            a.wait_members(a_global="alive", b_global="alive")
            joined = c.cli("server", "join", f"127.0.0.1:{b.serf}")
            self.assertEqual(joined.stdout, "Joined 1 servers successfully\n")
            for one in (a, b, c):
                one.wait_members(a_global="alive", b_global="alive", c_eu="alive")
            nobody = c.cli("server", "join", "127.0.0.1:1", ok=False)
            self.assertEqual(nobody.returncode, 1)
            self.assertIn("Error joining: 127.0.0.1:1: ", nobody.stderr)

            self.assertEqual(b.stop(signal.SIGINT), 0)
            a.wait_members(a_global="alive", b_global="left", c_eu="alive")
            b.start(ready=False)
            a.wait_members(a_global="alive", b_global="alive", c_eu="alive")
            self.assertIn('No server is named "b"', a.cli("server", "force-leave", "b").stderr)
            a.cli("server", "force-leave", "b.global")
            a.wait_members(a_global="alive", b_global="leaving", c_eu="alive")
            b.kill9()
            a.wait_members(a_global="alive", b_global="left", c_eu="alive")
            a.cli("server", "force-leave", "-prune", "b.global")
            a.wait_members(a_global="alive", c_eu="alive")

    def test_the_key_is_changed(self) -> None:
        with Server("a") as a, Server("b", f'start_join = ["127.0.0.1:{a.serf}"]') as b:
            new = a.cli("operator", "gossip", "keyring", "generate").stdout.strip()
            keyring = ("operator", "gossip", "keyring")
            early = a.cli(*keyring, "use", new, ok=False)
            self.assertIn("2/2 nodes reported failure", early.stderr)
            for action, key in (("install", new), ("use", new), ("remove", KEY)):
                a.cli(*keyring, action, key)
            listed = b.cli(*keyring, "list").stdout
            self.assertEqual(listed, f"Gathering installed encryption keys...\nKey\n{new}\n")
            for one in (a, b):
                self.assertNotIn(new, one.log())
            with Server("old") as old:  # knows the first key only
                refused = old.cli("server", "join", f"127.0.0.1:{a.serf}", ok=False)
                self.assertIn("encrypted with a key that this server does not have", refused.stderr)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
