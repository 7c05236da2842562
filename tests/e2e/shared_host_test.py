# SPDX-License-Identifier: Apache-2.0
"""Tests that drover and a real Nomad on the same host can share the network bridge and the host's ports. Must run in
the sandbox of tests/launcher."""
import os
import socket
import subprocess
import unittest
import urllib.request
from pathlib import Path
from typing import Any

from drover import QUIET, Agent, job, task, wait_for
from ports import free_ports
from require import require, require_program
from scenario import CLIENT_OPTIONS, NO_CONSUL, nomad_cgroups, remove_nomad_cgroups

CNI_PATH = Path("/usr/lib/cni")
BRIDGE = "shared0"
LEASES = "/var/run/cni/nomad"
CLIENT = f"""
cni_path            = "{CNI_PATH}"
bridge_network_name = "{BRIDGE}"
network_interface   = "eth0"
"""


def setUpModule() -> None:
    require(not os.path.exists(LEASES), "this host has bridge leases: use tests/launcher/launch.py")


def submit(agent: Agent, name: str, port: int) -> Any:
    """Runs a bridge job that serves its name on the host port, and returns its allocation once that runs or fails."""
    script = f"echo -n {name} > index.html; exec {require_program('busybox')} httpd -f -p 8000"
    network = {"Mode": "bridge", "ReservedPorts": [{"Label": "www", "Value": port, "To": 8000}]}
    agent.run_job(job(name, [task(command="/bin/sh", args=("-c", script))], Networks=[network],
                      ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
    [alloc] = wait_for(name, lambda: [one for one in agent.allocs(name) if one["ClientStatus"] != "pending"])
    return agent.get(f"/v1/allocation/{alloc['ID']}")


def fetch(alloc: Any) -> str:
    [port] = alloc["AllocatedResources"]["Shared"]["Ports"]
    url = f"http://{port['HostIP']}:{port['Value']}/"
    with wait_for(url, lambda: urllib.request.urlopen(url, timeout=5)) as response:
        return str(response.read().decode())


class SharedHost(unittest.TestCase):
    def start(self, agent: Agent) -> Agent:
        self.addCleanup(agent.destroy)
        file = Path(agent.config)
        file.write_text(f'data_dir = "{agent.data_dir}"' + file.read_text().replace(QUIET[1], CLIENT_OPTIONS + CLIENT))
        agent.env.update(TMPDIR=agent.dir, CHECKPOINT_DISABLE="1")
        agent.start(ready=False)
        wait_for("the node", lambda: [node["Status"] for node in agent.get("/v1/nodes")] == ["ready"])
        self.addCleanup(agent.stop_jobs)
        return agent

    def setUp(self) -> None:
        require(os.geteuid() == 0 and (CNI_PATH / "bridge").exists(), "needs root and the CNI plugins")
        self.drover = self.start(Agent(dev=True))

    def start_nomad(self) -> Agent:
        program = require_program("nomad")
        self.addCleanup(remove_nomad_cgroups, nomad_cgroups())
        self.addCleanup(subprocess.call, ["umount", "--quiet", "--recursive", "/run/netns"])  # Nomad leaves it mounted
        nomad = Agent(NO_CONSUL, dev=True)
        nomad.program = program
        return self.start(nomad)

    def assert_refused(self, name: str, port: int, user: str) -> None:
        events = submit(self.drover, name, port)["TaskStates"]["t"]["Events"]
        self.assertIn(f"host port {port} is in use by {user}", " ".join(one["DisplayMessage"] for one in events))

    def test_addresses_are_distinct(self) -> None:
        nomad = self.start_nomad()
        agents = {"first": nomad, "second": self.drover, "third": nomad}
        allocs = [submit(agent, name, port) for (name, agent), port in zip(agents.items(), free_ports(3))]
        self.assertEqual(len({alloc["NetworkStatus"]["Address"] for alloc in allocs}), 3)
        self.assertEqual([fetch(alloc) for alloc in allocs], list(agents))
        self.drover.stop_jobs()
        self.assertEqual([fetch(alloc) for alloc in allocs[::2]], ["first", "third"])

    def test_leases_of_earlier_versions_are_respected(self) -> None:
        earlier, current = Path("/var/lib/cni/networks", BRIDGE), Path(LEASES)
        earlier.mkdir(parents=True, exist_ok=True)
        leases = [earlier / f"172.26.64.{host}" for host in range(2, 20)]
        for lease in leases:
            lease.write_text(f"{lease.name}\r\neth0")
        self.assertEqual(submit(self.drover, "web", *free_ports(1))["NetworkStatus"]["Address"], "172.26.64.20")
        self.assertTrue((earlier / "172.26.64.20").samefile(current / "172.26.64.20"))
        for lease in leases:
            lease.unlink()
        self.drover.stop_jobs()
        self.assertEqual([path for path in earlier.iterdir() if path.name == "172.26.64.20"], [])
        self.assertEqual([path for path in current.iterdir() if path.is_symlink()], [])

    def test_ports_in_use_are_not_forwarded(self) -> None:
        forwarded, listening, loopback = free_ports(3)
        other = submit(self.start_nomad(), "other", forwarded)
        self.assert_refused("forwarded", forwarded, "a forwarding rule to " + other["NetworkStatus"]["Address"])
        host = other["AllocatedResources"]["Shared"]["Ports"][0]["HostIP"]
        with socket.create_server((host, listening)), socket.create_server(("127.0.0.1", loopback)):
            self.assert_refused("listening", listening, "a tcp socket")
            self.assertEqual(fetch(submit(self.drover, "elsewhere", loopback)), "elsewhere")


if __name__ == "__main__":
    unittest.main(verbosity=2)
