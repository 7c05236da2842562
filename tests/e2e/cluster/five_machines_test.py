# SPDX-License-Identifier: Apache-2.0
"""Builds three servers and two clients with five commands, and keeps a job running through renewals and failures."""
import functools
import os
import socket
import ssl
import unittest
from typing import Any, Callable

from machines import Machine, MachinesTest, Printed, wait_for
from rotations import wait_until_expired

JOB = """job "sleep" {
  type = "system"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo hello; exec sleep 3600"]
      }
    }
  }
}
"""


def eventually(what: str, condition: Callable[[], Any]) -> Any:
    return wait_for(what, condition, every=0.5)  # most conditions start a process


def trust_bundle(machine: Machine) -> str:
    return (machine.data / "tls/ca.pem").read_text()


def served_serial(machine: Machine, ca: str, port: int = 4646) -> str:
    """Verifies the certificate on one of the machine's ports, and returns its serial number."""
    context = ssl.create_default_context(cadata=ca)
    context.set_alpn_protocols(["h2", "http/1.1"])
    role = machine.name.split("-")[0]
    with socket.create_connection((machine.address, port), timeout=60) as plain:
        with context.wrap_socket(plain, server_hostname=f"{role}.global.nomad") as secure:
            return str((secure.getpeercert() or {})["serialNumber"])


class FiveMachines(MachinesTest):
    def test_cluster_outlives_its_certificates(self) -> None:
        names = "server-1", "server-2", "server-3", "client-1", "client-2", "laptop"
        *self.everyone, self.laptop = self.machines(*names)
        self.servers, self.clients = self.everyone[:3], self.everyone[3:]
        self.build()
        self.check_security()
        self.run_job()
        for step in (self.renew_twice, self.kill_leader, self.rotate_while_a_client_is_off, self.expire_everything):
            print(step.__name__, flush=True)
            step()
            self.check_undisturbed()
        self.remove_and_rejoin()

    def get(self, path: str) -> Any:
        return self.servers[0].get(path, self.printed.token)

    def administer(self, arguments: str, machine: Machine | None = None) -> str:
        return (machine or self.servers[0]).ok(f"drover {arguments}", NOMAD_TOKEN=self.printed.token,
                                               NOMAD_ADDR="unix:///var/lib/drover/agent.sock")

    def build(self) -> None:
        self.printed = Printed(self.servers[0].ok("drover cluster init -cert-ttl 15s"))
        self.servers[1].ok(self.printed.join_server)
        self.servers[2].ok(self.printed.join_server)
        self.clients[0].ok(self.printed.join_client)
        self.clients[1].ok(self.printed.join_client)
        eventually("three voters",
                   lambda: sum(s["Voter"] for s in self.get("/v1/operator/raft/configuration")["Servers"]) == 3)
        eventually("two ready nodes", lambda: [node["Status"] for node in self.get("/v1/nodes")] == ["ready"] * 2)

    def check_security(self) -> None:
        self.assertIn("server-3", self.servers[0].ok("drover server members"))
        self.assertRegex(self.servers[0].ok("drover operator gossip keyring list"), r"\S{43}=")
        for machine in self.everyone:
            self.assertIn("403 (Permission denied)", machine.error("drover job status -token="))
            with open(f"/proc/{machine.pid()}/status", encoding="utf-8") as status:
                self.assertEqual("\nUid:\t0\t" in status.read(), machine in self.clients)
            self.assertEqual(os.stat(machine.data / "tls/agent.pem").st_mode & 0o077, 0)
        for server in self.servers:
            self.assertEqual(os.stat(server.config / "cluster.hcl").st_mode & 0o027, 0)
        anonymous = ssl.create_default_context(cadata=trust_bundle(self.servers[0]))
        anonymous.maximum_version = ssl.TLSVersion.TLSv1_2  # reports a missing client certificate in the handshake
        anonymous.set_alpn_protocols(["h2"])
        with socket.create_connection((self.servers[0].address, 4647)) as plain, self.assertRaises(OSError):
            anonymous.wrap_socket(plain, server_hostname="server.global.nomad")

    def tasks(self) -> Any:
        return [client.agent.wait_processes("^sleep 3600", 1) for client in self.clients]

    def run_job(self) -> None:
        self.laptop.ok(self.printed.connect)
        self.laptop.ok("drover job run -detach -", JOB)
        eventually("two allocations run",
                   lambda: [a["ClientStatus"] for a in self.get("/v1/allocations")] == ["running"] * 2)
        self.allocations = {alloc["NodeName"]: alloc["ID"] for alloc in self.get("/v1/allocations")}
        self.pids = self.tasks()

    def check_undisturbed(self) -> None:
        for machine in self.everyone:
            eventually(f"{machine.name} reaches the leader",
                       functools.partial(machine.get, "/v1/jobs", self.printed.token))
        for alloc in self.allocations.values():
            eventually("logs through a server",
                       lambda: self.laptop.run(f"drover alloc logs {alloc}").stdout == "hello\n")
        self.assertEqual(self.tasks(), self.pids)

    def renew_twice(self) -> None:
        ca = trust_bundle(self.servers[0])
        seen: dict[tuple[Machine, int], set[str]] = {(machine, 4646): set() for machine in self.everyone}
        seen.update({(server, 4647): set() for server in self.servers})

        def renewed() -> bool:
            for (machine, port), serials in seen.items():
                serials.add(served_serial(machine, ca, port))
            return all(len(serials) >= 3 for serials in seen.values())
        eventually("every port has served three certificates", renewed)

    def start(self, machine: Machine) -> None:
        """Repeats the join command, and interrupts it before it waits for a leader."""
        command = self.printed.join_server if machine in self.servers else self.printed.join_client
        self.assertIn("failpoint", machine.run(command, DROVER_FAILPOINT="setup_started").stderr)

    def kill_leader(self) -> None:
        address = eventually("a leader", lambda: self.get("/v1/status/leader"))
        leader = next(server for server in self.servers if address == f"{server.address}:4647")
        leader.kill()
        wait_until_expired(leader)
        for client in self.clients:
            eventually("a new leader", lambda: client.get("/v1/status/leader") not in ("", address))
        self.administer("var put after/kill written=yes", self.clients[0])
        self.start(leader)

    def rotate_while_a_client_is_off(self) -> None:
        *running, absent = self.everyone
        old = trust_bundle(absent)
        absent.kill()
        self.administer("cluster ca rotate")
        eventually("the old CA is retired", lambda: all(old not in trust_bundle(machine) for machine in running))
        wait_until_expired(absent)
        # A wrong address keeps the command from renewing the certificate in the agent's place.
        absent.ok(self.printed.join_client.replace(self.servers[0].address, self.laptop.address))
        self.assertEqual(trust_bundle(absent), trust_bundle(self.servers[0]))

    def expire_everything(self) -> None:
        for machine in self.everyone:
            machine.kill()
        for machine in self.everyone:
            wait_until_expired(machine)
        for client in self.clients:
            recovered = client.log().count("restored allocations")
            self.start(client)
            eventually("the task is recovered without a server",
                       lambda: client.log().count("restored allocations") > recovered)
            with self.assertRaisesRegex(ssl.SSLCertVerificationError, "expired"):
                served_serial(client, trust_bundle(client))
        for server in reversed(self.servers):
            self.start(server)

    def remove_and_rejoin(self) -> None:
        client = self.clients[0]
        node = (client.data / "client/client-id").read_text()
        self.administer(f"cluster machine remove {node}")

        def is_refused() -> bool:
            try:
                client.get("/v1/jobs", self.printed.token)
            except OSError as error:
                return "was removed" in str(error)
            return False
        eventually("the servers refuse the revoked certificate on the open connection", is_refused)
        client.ok(self.printed.join_client)
        eventually("the node is back", lambda: self.get(f"/v1/node/{node}")["Status"] == "ready")


if __name__ == "__main__":
    unittest.main(verbosity=2)
