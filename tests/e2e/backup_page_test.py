#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of docs/operating/backup.md with ACLs, TLS, a variable and a running task."""
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from typing import Optional

from drover import job, task, wait_for
from etcd_server import Etcd
from require import require
from secure_cluster import JOB, VARIABLE, SecureCluster, secure_cluster
from servers import Server
from vault import Vault


def snapshot(server: Server, *args: object) -> str:
    return str(server.cli("operator", "snapshot", *map(str, args)).stdout)


def keystore(server: Server) -> Path:
    return Path(server.data_dir, "server/keystore")


def key_states(server: Server) -> dict[str, str]:
    return {key["KeyID"]: key["State"] for key in server.get("/v1/operator/keyring/keys?stale")}


def replace_root_key(cluster: SecureCluster) -> str:
    """Rotates the root key with re-encryption, removes the old key from the running servers, and returns its ID."""
    leader = cluster.leader()
    [old] = key_states(leader)
    new = leader.put("/v1/operator/keyring/rotate?full=true")["Key"]["KeyID"]
    for server in cluster.running_servers():
        wait_for("the new key is stored", (keystore(server) / f"{new}.json").exists)
    wait_for("the variables are encrypted again", lambda: key_states(leader)[old] == "inactive")
    leader.cli("operator", "root", "keyring", "remove", old)
    for server in cluster.running_servers():
        wait_for("the old key is deleted", lambda: not list(keystore(server).glob(f"{old}*")))
    return old


def replace_all_servers(cluster: SecureCluster, etcd: Optional[Etcd] = None) -> str:
    """Erases all servers and bootstraps an empty cluster. Returns the old cluster's management token."""
    token = cluster.token
    for server in cluster.servers:
        server.kill9()
        shutil.rmtree(server.data_dir)
    if etcd:
        etcd.control("del", "--prefix", "/drover")
    cluster.bootstrap()
    return token


class BackupPage(unittest.TestCase):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.dir / "backup.snap"
        (self.dir / "passphrase").write_text("three plain words\n")
        self.passphrase = f"-passphrase-file={self.dir}/passphrase"

    def assert_refused(self, reason: str, server: Server, *args: object, **options: str) -> None:
        done = server.cli("operator", "snapshot", *map(str, args), ok=False, **options)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(reason, done.stderr)

    def assert_recovered(self, cluster: SecureCluster, token: str) -> None:
        """The saved token works, every server decrypts the variable, and a new task gets an identity."""
        cluster.use_token(token)
        for server in cluster.running_servers():
            wait_for("the server has the root key", lambda: server.get(f"/v1/var/{VARIABLE}?stale"))
        cluster.assert_intact()
        cluster.leader().run_job(job("new", [task(args=["3601"], Identity={"Name": "default", "Env": True})]))
        cluster.leader().wait_running("new", 1)

    def check_one_file_restores_everything(self, etcd: Optional[Etcd]) -> None:
        cluster = self.enterContext(secure_cluster(server_config=etcd.log_block() if etcd else ""))
        server = cluster.followers()[0]
        [key_file] = keystore(cluster.leader()).iterdir()
        self.assertIn("includes the root keys", snapshot(server, "save", self.passphrase, self.file))
        with tarfile.open(self.file) as archive:
            self.assertEqual(archive.getnames(), ["meta.json", "keys.json", "state.bin", "SHA256SUMS"])

        token = replace_all_servers(cluster, etcd)
        server = cluster.followers()[0]
        self.assert_refused(key_file.stem, server, "restore", self.file)
        self.assertEqual(server.get("/v1/jobs"), [])
        self.assertEqual(snapshot(server, "restore", self.passphrase, self.file), "Snapshot Restored\n")
        cluster.leader().stop()  # the followers must already have the restored root keys
        self.assert_recovered(cluster, token)

    def test_one_file_restores_everything_with_raft(self) -> None:
        self.check_one_file_restores_everything(None)

    def test_one_file_restores_everything_with_etcd(self) -> None:
        self.check_one_file_restores_everything(self.enterContext(Etcd()))

    def test_a_keystore_copy_needs_one_server_and_no_restart(self) -> None:
        cluster = self.enterContext(secure_cluster())
        self.assertIn("are not in it", snapshot(cluster.leader(), "save", self.file))
        shutil.copytree(keystore(cluster.leader()), self.dir / "keys")
        token = replace_all_servers(cluster)
        shutil.copytree(self.dir / "keys", keystore(cluster.followers()[0]), dirs_exist_ok=True)
        snapshot(cluster.leader(), "restore", self.file)
        self.assert_recovered(cluster, token)

    def test_going_back_to_a_removed_key(self) -> None:
        cluster = self.enterContext(secure_cluster())
        leader, (lagging, follower) = cluster.leader(), cluster.followers()
        snapshot(leader, "save", self.file)
        shutil.copytree(keystore(leader), self.dir / "keys")
        lagging.stop()  # this server will apply the root key's removal only after its restart
        key = replace_root_key(cluster)
        for server in (follower, leader, lagging):
            server.stop()
            shutil.copytree(self.dir / "keys", keystore(server), dirs_exist_ok=True)
        for server in cluster.servers:
            server.launch()
        cluster.assert_intact()
        for server in cluster.servers:
            wait_for("the server has caught up",
                     lambda: server.get(f"/v1/var/{VARIABLE}?stale")["Items"]["value"] == cluster.value)
            self.assertIn(f"{key}.json", os.listdir(keystore(server)))
        snapshot(follower, "restore", self.file)
        cluster.value = "initial"
        cluster.wait_rendered()
        cluster.assert_intact()

        # Remove the snapshot's root key again. This time it is not put back, so a restore requires -force.
        self.assertEqual(replace_root_key(cluster), key)
        self.assert_refused(f"root keys are missing: {key}", follower, "restore", self.file)
        cluster.assert_intact()
        snapshot(follower, "restore", "-force", self.file)
        follower.cli("operator", "root", "keyring", "rotate")
        follower.cli("var", "put", "-force", VARIABLE, f"value={cluster.value}")
        cluster.assert_intact()

    def test_saving_and_checking_offline(self) -> None:
        cluster = self.enterContext(secure_cluster())
        server, plain = cluster.followers()[0], self.dir / "plain.snap"
        server.put("/v1/acl/policy/save", {"Name": "save", "Rules": 'operator { capabilities = ["snapshot-save"] }'})
        token = server.put("/v1/acl/token", {"Type": "client", "Policies": ["save"]})["SecretID"]
        server.cli("operator", "snapshot", "save", str(plain), token=token)
        self.assert_refused("403", server, "save", self.passphrase, self.file, token=token)
        self.assert_refused("is empty", server, "save", "-passphrase-file=", self.file)
        self.assert_refused("-redact", server, "save", "-redact", self.passphrase, self.file)
        wait_for("the server has caught up", lambda: server.knows(JOB) and server.get(f"/v1/var/{VARIABLE}?stale"))
        for other in cluster.servers:
            if other is not server:
                other.kill9()
        snapshot(server, "save", "-stale", self.passphrase, self.file)
        server.stop()

        self.assertIn("1 root key(s), 1 variable(s)", snapshot(server, "verify", self.passphrase, self.file))
        self.assert_refused("is incomplete", server, "verify", plain)
        self.assert_refused("-passphrase-file", server, "verify", self.file)
        self.assertIn("Variable", snapshot(server, "inspect", self.file))
        state = json.loads(snapshot(server, "state", "-filter", 'Status == "running"', self.file))
        self.assertEqual([one["ID"] for one in state["Job"]], [JOB])
        self.assertIn(VARIABLE, server.cli("operator", "raft", "state", server.data_dir).stdout)
        entries = server.cli("operator", "raft", "logs", server.data_dir).stdout.splitlines()
        self.assertIn(VARIABLE, str([json.loads(entry)["Command"] for entry in entries]))

    def test_a_scheduled_backup_with_vault_transit(self) -> None:
        vault = Vault(self)
        vault.put("/v1/sys/mounts/transit", {"type": "transit"})
        vault.put("/v1/transit/keys/drover", {})
        vault.put("/v1/sys/policies/acl/backup",
                  {"policy": 'path "transit/encrypt/drover" { capabilities = ["update"] }'})
        (self.dir / "token").write_text(
            vault.put("/v1/auth/token/create", {"policies": ["backup"]})["auth"]["client_token"])
        cluster = self.enterContext(secure_cluster())
        server, transit = cluster.followers()[0], "-vault-transit-key=transit/drover"
        server.stop()
        server.add_config(f'''vault {{ address = "{vault.address}" }}
            server {{
              backup {{
                directory         = "{self.dir}/backups"
                interval          = "1s"
                retain            = 2
                vault_transit_key = "transit/drover"
                vault_token_file  = "{self.dir}/token"
              }}
            }}''')
        server.launch()
        first = min(wait_for("the first backup", lambda: list(self.dir.glob("backups/*.snap"))))
        wait_for("it is pruned", lambda: not first.exists())
        self.assertIn("nomad.nomad.backup.age_seconds", [one["Name"] for one in server.get("/v1/metrics")["Gauges"]])
        server.env.update(VAULT_ADDR=vault.address, VAULT_TOKEN=vault.headers["X-Vault-Token"])
        snapshot(server, "save", transit, self.file)

        vault.seal()
        wait_for("the failure is logged", lambda: "Vault is sealed" in server.log())
        newest = max(self.dir.glob("backups/*.snap"))
        self.assertEqual(newest.stat().st_mode & 0o777, 0o600)
        token = replace_all_servers(cluster)
        self.assert_refused("Vault is sealed", server, "restore", transit, newest)
        vault.unseal()
        self.assertIn("is complete", snapshot(server, "verify", transit, self.file))
        snapshot(server, "restore", transit, newest)
        self.assert_recovered(cluster, token)

    def test_saving_often_and_on_a_full_disk(self) -> None:
        server = Server("a")
        self.addCleanup(server.destroy)
        os.mkdir(server.data_dir)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", server.data_dir], check=True)
        server.start(ready=False)
        wait_for("a leader", server.leader)
        for _ in range(12):
            saved = server.get("/v1/operator/snapshot")
        server.put("/v1/operator/snapshot", saved)
        with self.assertRaisesRegex(OSError, "No space"):
            Path(server.data_dir, "filler").write_bytes(bytes(128 << 20))
        snapshot(server, "save", self.file)


if __name__ == "__main__":
    unittest.main(verbosity=2)
