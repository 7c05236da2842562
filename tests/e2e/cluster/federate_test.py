# SPDX-License-Identifier: Apache-2.0
"""Federates clusters that `cluster init` created, each with its own CA, gossip key and management token."""
import re
import unittest
from pathlib import Path

from drover import job, task, wait_for
from machine_agent import MachineAgent
from machines import Printed
from recommended_cluster import RecommendedCluster


def create_region(server: MachineAgent, region: str, flags: str = "") -> Printed:
    server.add_config(f'region = "{region}"')
    printed = Printed(server.set_up(f"drover cluster init {flags}"))
    server.token = printed.token
    return printed


def invitation(server: MachineAgent) -> list[str]:
    """Returns the address and the token of the command that `cluster federate` prints."""
    return list(re.findall(r"drover cluster federate (\S+) (\S+)", server.cli("cluster", "federate").stdout)[0])


def federate(authoritative: MachineAgent, joining: MachineAgent) -> None:
    joining.cli("cluster", "federate", "-yes", *invitation(authoritative))
    joining.token = authoritative.token


def namespaces(server: MachineAgent, region: str) -> set[str]:
    return {one["Name"] for one in server.get(f"/v1/namespaces?region={region}")}


def active_ca(server: MachineAgent) -> str:
    return str(server.get("/v1/cluster/ca")["Authorities"][0]["Certificate"])


def trusts(server: MachineAgent, ca: str) -> bool:
    return ca in Path(server.data_dir, "tls/ca.pem").read_text()


def assert_replicates(west: MachineAgent, east: MachineAgent, name: str) -> None:
    """Writes a namespace through east, and reads east's replica through west."""
    wait_for("the write is forwarded", lambda: east.cli("namespace", "apply", name, ok=False).returncode == 0)
    assert name in namespaces(west, "west")
    wait_for("the namespace is replicated", lambda: name in namespaces(west, "east"))


class TwoRegions(unittest.TestCase):
    def test_forwarding_and_replication(self) -> None:
        west, east = self.enterContext(RecommendedCluster(2, 0)).servers
        create_region(west, "west")
        own_token = create_region(east, "east", "-client").token
        for server, name in ((west, "shared"), (east, "shared"), (east, "own")):
            server.cli("namespace", "apply", name)
        east.put("/v1/acl/token", {"Name": "ci", "Type": "management", "Global": True})
        arguments = invitation(west)
        self.assertIn('both clusters have the region name "west"',
                      west.cli("cluster", "federate", "-yes", *arguments, ok=False).stderr)

        preview = east.cli("cluster", "federate", *arguments, stdin="n\n", ok=False).stdout
        for row in ("namespace +shared +replaced", "namespace +own +deleted", r"global token .*\(ci\) +deleted"):
            self.assertRegex(preview, row)
        self.assertEqual(east.get("/v1/regions"), ["east"])

        east.cli("cluster", "federate", *arguments, stdin="y\n")
        self.assertIn("used up", east.cli("cluster", "federate", "-yes", *arguments, ok=False).stderr)
        east.token = west.token
        assert_replicates(west, east, "first")
        self.assertEqual(namespaces(east, "east"), {"default", "shared", "first"})
        self.assertNotIn("ci", [token["Name"] for token in east.get("/v1/acl/tokens")])
        east.cli("node", "status", token=own_token)
        self.assertIn("403", east.cli("node", "status", "-region=west", token=own_token, ok=False).stderr)

        west.run_job(job("hello", [task(command="/bin/echo", args=["hello"])], kind="batch") | {"Region": "east"})
        alloc, = east.wait_status("hello", "complete")
        self.assertEqual(west.cli("alloc", "logs", "-region=east", alloc["ID"]).stdout, "hello\n")

        for server, other in ((west, east), (east, west)):
            server.cli("cluster", "ca", "rotate")
            wait_for("the other region has the new CA", lambda: trusts(other, active_ca(server)))
        for server in (west, east):
            server.kill9()
        for server in (west, east):
            Path(server.data_dir, "server/gossip.members").unlink()  # as after outages that overlap
            server.start()
        assert_replicates(west, east, "second")


class ThreeRegions(unittest.TestCase):
    def test_changes_reach_all_regions(self) -> None:
        west, east, east2, north = self.enterContext(RecommendedCluster(4, 0)).servers
        create_region(west, "west")
        create_region(north, "north")
        east2.set_up(create_region(east, "east").join_server)
        west.cli("operator", "snapshot", "save", "before.snap")
        outdated = invitation(east)
        federate(west, east)
        east2.token = west.token
        assert_replicates(west, east2, "first")
        self.assertIn('run this against region "west"', east.cli("cluster", "federate", ok=False).stderr)
        self.assertIn("create the token in that region",
                      north.cli("cluster", "federate", "-yes", *outdated, ok=False).stderr)
        federate(west, north)
        wait_for("north reaches east", lambda: "first" in namespaces(north, "east"))
        federate(west, east)
        west.cli("operator", "snapshot", "restore", "before.snap")
        assert_replicates(west, east, "second")

        east.cli("cluster", "machine", "remove", Path(east2.data_dir, "client/client-id").read_text())
        for server, region in ((west, "west"), (north, "north")):
            wait_for("the server has left gossip", lambda: east2.name not in server.cli("server", "members").stdout)
            wait_for("it is refused", lambda: east2.cli("node", "status", f"-region={region}", ok=False).returncode)

        self.assertIn("live servers", west.cli("cluster", "federate", "-remove=north", ok=False).stderr)
        ca = active_ca(north)
        north.kill9()
        wait_for("the outage is reported", lambda: "Requests to the region fail" in west.cli("health", ok=False).stdout)
        wait_for("the failure is detected", lambda: "north" not in west.get("/v1/regions"), seconds=180, every=1)
        west.cli("cluster", "federate", "-remove=north")
        wait_for("nobody trusts its CA", lambda: not trusts(west, ca) and not trusts(east, ca))


if __name__ == "__main__":
    unittest.main(verbosity=2)
