# SPDX-License-Identifier: Apache-2.0
"""`drover cluster init`, `join` and `connect`: errors, interruptions, repetition and the CLI profile."""
import json
import re
import shutil
import signal
import time
import unittest
import uuid

from machines import Machine, MachinesTest, Printed, wait_for


def create_token(server: Machine, flags: str) -> str:
    return str(re.findall(r"drover1\.\S+", server.ok(f"drover cluster token create {flags}"))[0])


class MachineSetup(MachinesTest):
    def assert_refused(self, machine: Machine, command: str, message: str) -> None:
        before = machine.files()
        self.assertRegex(machine.error(command), message)
        self.assertEqual(machine.files(), before)

    def test_errors_change_nothing(self) -> None:
        server, client, new = self.machines("server", "client", "new")
        printed = Printed(server.ok("drover cluster init"))
        join = f"drover cluster join {server.address}"
        expired, expiry = create_token(server, "-role client -ttl 1s"), time.time() + 1
        used = create_token(server, "-role client -uses 1")
        client.ok(f"{join} -", used + "\n")
        wait_for("the token expires", lambda: time.time() > expiry)
        token = printed.join_server.split()[-1]
        _, _, pin, secret = token.split(".")
        for command, message in (
                (join, "a join token is required"),
                (f"{join} {token[:-1]}", "incomplete"),
                (f"{join} {token.replace(secret, str(uuid.uuid4()))}", "token.*403"),
                (f"{join} {token.replace(pin, '0' * 64)}", "different clusters"),
                (f"{join} {expired}", "expired"),
                (f"{join} {used}", "used"),
                (f"{join}:1 {token}", "connection refused"),
                (f"drover cluster join {client.address} {token}", "certificate is for client.global.nomad"),
                (f"drover cluster connect {server.address} {pin} {uuid.uuid4()}", "does not know this ACL token"),
                (f"drover cluster connect {server.address}", "no CLI profile yet"),
                ("drover cluster init -cert-ttl 1s", "expected 5s"),
                (f"drover cluster init -advertise {new.address}:4646", "without a port")):
            with self.subTest(message):
                self.assert_refused(new, command, message)
        extra = new.config / "extra.hcl"
        for text, mode, message in (("acl { enabled = false }", 0o644, "extra.hcl sets acl.enabled"),
                                    (f'addresses {{ rpc = "{server.address}" }}', 0o644, "cannot listen"),
                                    (f'data_dir = "{new.root}/a/b"', 0o644, "cannot read .*/a/b"),
                                    ("", 0o600, "cannot read /etc/drover.d/extra.hcl")):
            extra.write_text(text)
            extra.chmod(mode)
            self.assert_refused(new, printed.join_server, message)
        extra.unlink()
        (new.data / "server").mkdir(parents=True)
        (new.data / "server/raft.db").write_text("another cluster")
        for command in ("drover cluster init", printed.join_client):
            self.assert_refused(new, command, "data directory is in use")
        self.assertIn("already set up as a client", client.error("drover cluster init"))
        self.assertIn("this deletes the cluster", server.error(printed.join_client))
        self.assertEqual(len(server.get("/v1/cluster/machines", printed.token)), 2)

    def test_interrupted_commands_can_be_repeated(self) -> None:
        server, client = self.machines("server", "client")
        shutil.rmtree(server.config)  # as with the archive

        def interrupt(machine: Machine, command: str, *steps: str) -> str:
            for step in ("identity", *steps, "enrolled", "stored", "committed", "started"):
                done = machine.run(command, DROVER_FAILPOINT=f"setup_{step}")
                self.assertEqual(done.returncode, -signal.SIGKILL, f"{step}: {done.stderr}")
            before = machine.pid(), (machine.config / "cluster.hcl").read_text()
            output = machine.ok(command)
            self.assertEqual((machine.pid(), (machine.config / "cluster.hcl").read_text()), before)
            machine.ok("drover config validate /etc/drover.d")
            machine.ok("drover fmt -check /etc/drover.d/cluster.hcl")
            return output
        printed = Printed(interrupt(server, "drover cluster init", "bootstrapped"))
        self.assertFalse(list(server.data.glob("init*")))
        (client.root / "token").write_text(create_token(server, "-role client -node-pool gpu -uses 1") + "\r\n")
        interrupt(client, f"drover cluster join -token-file token {server.address}")
        self.assertEqual([node["NodePool"] for node in server.get("/v1/nodes", printed.token)], ["gpu"])
        self.assertEqual(len(server.get("/v1/cluster/machines", printed.token)), 2)
        server.kill()
        self.assertEqual(Printed(server.ok("drover cluster init")).connect, printed.connect)

    def test_profile_ranks_last_and_is_tied_to_its_address(self) -> None:
        server, = self.machines("server")
        printed = Printed(server.ok("drover cluster init -client"))
        self.assertEqual(server.profile.stat().st_mode & 0o077, 0)
        self.assertIn("server", server.ok("drover node status", NOMAD_ADDR="https://127.0.0.1:4646/"))
        self.assertIn("403", server.error("drover node status", NOMAD_TOKEN=str(uuid.uuid4())))
        self.assertIn("/missing", server.error("drover node status", NOMAD_CACERT="/missing"))
        elsewhere = f"drover node status -address https://{server.address}:4646 -ca-cert /var/lib/drover/tls/ca.pem"
        self.assertIn("403", server.error(elsewhere))
        server.ok(printed.connect.removesuffix(printed.token))
        self.assertIn("403", server.error("drover node status"))
        self.assertEqual(json.loads(server.profile.with_suffix(".json.previous").read_text())["Token"], printed.token)
        server.profile.write_text(json.dumps(json.loads(server.profile.read_text()) | {"CACert": "/missing"}))
        self.assertRegex(server.error("drover node status"), "profile.json names the CA certificate /missing")
        server.profile.write_text("{")
        self.assertIn(str(server.profile), server.error("drover node status"))
        server.ok(elsewhere, NOMAD_TOKEN=printed.token)

    def test_outage_of_the_profiles_server(self) -> None:
        first, second, foreign = self.machines("first", "second", "foreign")
        second.ok(Printed(first.ok("drover cluster init")).join_server)
        foreign.ok("drover cluster init")
        wait_for("two peers", lambda: len(first.get("/v1/status/peers")) == 2)
        before = first.profile.read_text()
        self.assertIn("unknown authority", first.error(f"drover cluster connect {foreign.address}"))
        self.assertIn("its HTTPS port", first.error(f"drover cluster connect {second.address}:4647"))
        self.assertEqual(first.profile.read_text(), before)
        first.ok(f"drover cluster connect {second.address}:1,{second.address}")
        self.assertEqual(json.loads(first.profile.read_text())["Address"], f"https://{second.address}:4646")
        self.assertIn("management", first.ok("drover acl token self"))

        second.kill()
        self.assertIn("connection refused", first.error("drover agent-info"))
        self.assertIn("second", first.ok("drover server members"))
        self.assertRegex(second.run("drover doctor").stdout, r"warning +agent +not running.*\n *Fix: ")
        self.assertRegex(first.run("drover doctor").stdout, f"warning +servers +{second.address}:4647")

    def test_join_replaces_a_former_profile_of_this_machine(self) -> None:
        server, reused, workstation = self.machines("server", "reused", "workstation")
        printed = Printed(server.ok("drover cluster init"))
        reused.profile.parent.mkdir(parents=True)
        reused.profile.write_text(server.profile.read_text())  # names 127.0.0.1 and a server's certificate
        reused.ok(printed.join_client)
        self.assertIn("reused", reused.ok("drover node status", NOMAD_TOKEN=printed.token))
        workstation.ok(printed.connect)
        self.assertIn("is for another address", workstation.run(printed.join_client).stderr)

    def test_ipv6_server_is_listed_as_the_leader(self) -> None:
        server, = self.machines("server")
        server.ok("drover cluster init -advertise ::1")
        self.assertRegex(server.ok("drover server members"), r"::1 +4648 +alive +true")

    def test_backup_restores_the_ca(self) -> None:
        server, client = self.machines("server", "client")
        old = Printed(server.ok("drover cluster init"))
        client.ok(old.join_client)
        (server.root / "passphrase").write_text(str(uuid.uuid4()))
        server.ok("drover operator snapshot save -passphrase-file passphrase backup")
        server.kill()
        shutil.rmtree(server.data)
        self.assert_refused(server, "drover cluster init", "cluster.hcl exists")
        (server.config / "cluster.hcl").unlink()
        new = Printed(server.ok("drover cluster init"))
        self.assertIn("belongs to another cluster", client.error(new.join_client))
        server.ok("drover operator snapshot restore -passphrase-file passphrase backup")
        self.assertEqual(Printed(server.ok("drover cluster init", NOMAD_TOKEN=old.token)).connect, old.connect)
        wait_for("the client reaches the new server", lambda: client.get("/v1/nodes", old.token), every=0.5)
        server.ok("drover node status")


if __name__ == "__main__":
    unittest.main(verbosity=2)
