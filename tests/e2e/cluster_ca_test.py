# SPDX-License-Identifier: Apache-2.0
"""Tests the cluster CA's commands, rotation and backups on a real server, and verifies certificates with openssl."""
import base64
import subprocess
import unittest
from pathlib import Path
from typing import Any

from drover import wait_for
from enrollment import new_ca, new_machine, openssl
from token_agent import TokenAgent

FIRST_GOSSIP_KEY, NEXT_GOSSIP_KEY = (base64.b64encode(bytes([n]) * 32).decode() for n in (1, 2))


def start_server(server: Any) -> None:
    server.start(ready=False)
    wait_for("a healthy server", lambda: server.get("/v1/agent/health"))


def create_token(server: Any, *flags: str) -> str:
    return str(server.cli("cluster", "token", "create", *flags).stdout.split()[-1])


def enroll(server: Any, machine: dict[str, str], token: str = "") -> Any:
    return server.put("/v1/cluster/enroll", {**machine, "Token": token})


def verifies(server: Any, issued: Any, trusted: str) -> bool:
    chain, ca = Path(server.dir, "chain.pem"), Path(server.dir, "ca.pem")
    chain.write_text(issued["Certificate"])
    ca.write_text(trusted)
    return subprocess.run(["openssl", "verify", "-x509_strict", "-CAfile", ca, "-untrusted", chain, chain],
                          capture_output=True).returncode == 0


def snapshot(server: Any, action: str, path: Path) -> None:
    passphrase = Path(server.dir, "passphrase")
    passphrase.write_text("correct horse battery staple")
    server.cli("operator", "snapshot", action, "-passphrase-file", str(passphrase), str(path))


class ClusterCa(unittest.TestCase):
    def start(self, ca: dict[str, str]) -> Any:
        server = TokenAgent(f'server {{ encrypt = "{FIRST_GOSSIP_KEY}" }}', client=False)
        self.addCleanup(server.destroy)
        start_server(server)
        wait_for("the feature level", lambda: "raised the feature level" in server.log())
        self.assertIn("has no CA", server.cli("cluster", "token", "create", ok=False).stderr)
        server.put("/v1/cluster/ca", ca)
        return server

    def test_tokens_and_machines(self) -> None:
        server, machine = self.start(ca := new_ca()), new_machine()
        created = server.cli("cluster", "token", "create", "-node-pool", "gpu", "-uses", "1").stdout
        self.assertIn(f"drover cluster join {server.ip}:{server.http} drover1.client.", created)
        issued = enroll(server, machine, token := created.split()[-1])
        self.assertEqual(issued["GossipKey"], "")
        self.assertNotIn(FIRST_GOSSIP_KEY, str([issued, enroll(server, machine)]))
        self.assertNotRegex(openssl("x509", "-noout", "-text", stdin=issued["Certificate"]), r"server\.global|CA:TRUE")

        wait_for("the local copy of the CA", Path(server.data_dir, "server/cluster-ca.bin").exists)
        server.stop()
        stored = b"".join(path.read_bytes() for path in Path(server.dir).rglob("*") if path.is_file())
        self.assertTrue(machine["NodeID"].encode() in stored)
        for secret in (token.split(".")[-1], machine["SecretID"], ca["PrivateKey"].splitlines()[2]):
            self.assertFalse(secret.encode() in stored, secret)
        start_server(server)

        row = server.cli("cluster", "token", "list").stdout.splitlines()[1]
        self.assertRegex(row, r"client +gpu +1 of 1 .* used up")
        self.assertIn("expected an ID", server.cli("cluster", "token", "revoke", token, ok=False).stderr)
        server.cli("cluster", "token", "revoke", row[:5])
        self.assertEqual(server.cli("cluster", "token", "list").stdout, "No join tokens found\n")
        self.assertRegex(server.cli("cluster", "machine", "list").stdout, r"box +client +gpu")
        server.cli("cluster", "machine", "remove", machine["NodeID"][:8])
        self.assertEqual(server.status("PUT", "/v1/cluster/enroll", machine), 403)
        for flag in ("-role=admin", "-node-pool=all", "-ttl=9000h", "-ttl=0s", "-uses=0"):
            self.assertEqual(server.cli("cluster", "token", "create", flag, ok=False).returncode, 1, flag)

    def test_a_joining_server_gets_the_current_gossip_key(self) -> None:
        server, machine = self.start(new_ca()), new_machine()
        for action in ("install", "use"):
            server.cli("operator", "gossip", "keyring", action, NEXT_GOSSIP_KEY)
        issued = enroll(server, machine, create_token(server, "-role", "server"))
        self.assertEqual(issued["GossipKey"], NEXT_GOSSIP_KEY)
        self.assertEqual(issued["Servers"], [{"HTTP": f"{server.ip}:{server.http}", "RPC": f"{server.ip}:{server.rpc}",
                                              "Serf": f"{server.ip}:{server.serf}"}])
        self.assertEqual(enroll(server, machine)["GossipKeyring"]["Keys"], [NEXT_GOSSIP_KEY, FIRST_GOSSIP_KEY])

    def test_all_generations_verify_each_other(self) -> None:
        server, machine = self.start(new_ca()), new_machine()
        generations = [enroll(server, machine, create_token(server))]
        for _ in range(2):
            server.cli("cluster", "ca", "rotate", "-cert-ttl", "2h")
            generations.append(enroll(server, machine))
        for presenter in generations:
            for verifier in generations:
                self.assertTrue(verifies(server, presenter, verifier["TrustBundle"]))
        newest = server.get("/v1/cluster/ca")["Authorities"][0]["Certificate"]
        self.assertEqual([verifies(server, issued, newest) for issued in generations], [False, False, True])
        self.assertRegex(server.cli("cluster", "ca", "status").stdout, r"2h0m0s .* active\n.* trusted until")

    def test_a_ca_is_rotated_before_it_expires(self) -> None:
        server = self.start(new_ca(days=300))
        wait_for("a second CA", lambda: len(server.get("/v1/cluster/ca")["Authorities"]) == 2)

    def test_a_snapshot_with_another_ca_is_refused_once_machines_have_joined(self) -> None:
        server, other = self.start(new_ca()), self.start(other_ca := new_ca())
        snapshot(server, "save", saved := Path(server.dir, "saved.snap"))
        machines = [new_machine(), new_machine()]
        for machine in machines:
            enroll(other, machine, create_token(other, "-role", "server"))
        with self.assertRaisesRegex(AssertionError, "would lock out the 2 machines.*cluster machine remove"):
            snapshot(other, "restore", saved)
        self.assertTrue(verifies(other, enroll(other, machines[1]), other_ca["Certificate"]))

    def test_restores_lock_nobody_out(self) -> None:
        server, early, late = self.start(ca := new_ca()), new_machine(), new_machine()
        enroll(server, early, create_token(server))
        snapshot(server, "save", saved := Path(server.dir, "saved.snap"))
        server.cli("operator", "snapshot", "save", keyless := str(Path(server.dir, "keyless.snap")))

        # The same cluster keeps its newer CA and machines.
        self.assertIn("Take a new backup", server.cli("cluster", "ca", "rotate").stdout)
        old_key = server.get("/v1/operator/keyring/keys")[0]["KeyID"]
        server.cli("operator", "root", "keyring", "rotate", "-full")
        wait_for("re-encryption", lambda: server.status("DELETE", f"/v1/operator/keyring/key/{old_key}") == 200)
        bundle = enroll(server, late, create_token(server))["TrustBundle"]
        snapshot(server, "restore", saved)
        self.assertEqual(enroll(server, late)["TrustBundle"], bundle)

        # A new cluster adopts the snapshot's CA, unless its root key is lost.
        other = self.start(other_ca := new_ca())
        enroll(other, late, create_token(other, "-role", "server"))
        self.assertRegex(other.cli("operator", "snapshot", "restore", keyless, ok=False).stderr,
                         "the cluster CA.*-force.*cluster join")
        other.cli("operator", "snapshot", "restore", "-force", keyless)
        self.assertTrue(verifies(other, enroll(other, late), other_ca["Certificate"]))
        snapshot(other, "restore", saved)
        for machine in (early, late):
            self.assertTrue(verifies(other, enroll(other, machine), ca["Certificate"]))


if __name__ == "__main__":
    unittest.main()
