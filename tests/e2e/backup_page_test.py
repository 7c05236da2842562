#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of docs/operating/backup.md with ACLs, TLS, a variable and running tasks."""
import json
import os
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from typing import Any, Optional

from drover import task, wait_for
from etcd_server import Etcd
from network import from_hosts
from recommended_cluster import RecommendedCluster, SharedClusterTest
from require import require
from secure_cluster import JOB, VARIABLE, SecureCluster, secure_cluster
from servers import Server
from vault import Vault

Cluster = SecureCluster[Any, Any]


def snapshot(server: Server, *args: object) -> str:
    return str(server.cli("operator", "snapshot", *map(str, args)).stdout)


def keystore(server: Server) -> Path:
    return Path(server.data_dir, "server/keystore")


def copy_keys(source: Path, destination: Path) -> None:
    subprocess.run(["cp", "-aT", source, destination], check=True)  # keeps the owner


def key_states(server: Server) -> dict[str, str]:
    return {key["KeyID"]: key["State"] for key in server.get("/v1/operator/keyring/keys?stale")}


def active_key(server: Server) -> str:
    """Ignores inactive keys, such as the one that a restore keeps because it encrypts the current cluster CA."""
    [active] = (key for key, state in key_states(server).items() if state == "active")
    return active


def replace_root_key(cluster: Cluster) -> str:
    """Rotates the root key with re-encryption, removes the old key from the running servers, and returns its ID."""
    leader = cluster.leader()
    old = active_key(leader)
    new = leader.put("/v1/operator/keyring/rotate?full=true")["Key"]["KeyID"]
    for server in cluster.running_servers():
        wait_for("the new key is stored", (keystore(server) / f"{new}.json").exists)
    wait_for("the variables are encrypted again", lambda: key_states(leader)[old] == "inactive")
    leader.cli("operator", "root", "keyring", "remove", old)
    for server in cluster.running_servers():
        wait_for("the old key is deleted", lambda: not list(keystore(server).glob(f"{old}*")))
    return old


class PageTest(unittest.TestCase):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        super().setUp()
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.dir / "backup.snap"
        (self.dir / "passphrase").write_text("three plain words\n")
        self.passphrase = f"-passphrase-file={self.dir}/passphrase"

    def assert_refused(self, reason: str, server: Server, *args: object, **options: str) -> None:
        done = server.cli("operator", "snapshot", *map(str, args), ok=False, **options)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(reason, done.stderr)

    def assert_recovered(self, cluster: Cluster, token: str) -> None:
        """The saved token works, every server decrypts the variable, and a new task gets an identity."""
        cluster.finish_restore(token)
        for server in cluster.running_servers():
            wait_for("the server has the root key", lambda: server.get(f"/v1/var/{VARIABLE}?stale"))
        cluster.assert_intact()
        cluster.run_everywhere("new", task(args=["3601"], Identity={"Name": "default", "Env": True}))

    def restore_from_one_file(self, cluster: Cluster, etcd: Optional[Etcd] = None) -> str:
        """Saves a snapshot, loses all servers and restores it. Returns the snapshot's management token."""
        server = cluster.followers()[0]
        key = active_key(cluster.leader())
        self.assertIn("includes the root keys", snapshot(server, "save", self.passphrase, self.file))
        with tarfile.open(self.file) as archive:
            self.assertEqual(archive.getnames(), ["meta.json", "keys.json", "state.bin", "SHA256SUMS"])

        token = cluster.erase_servers()
        if etcd:
            etcd.control("del", "--prefix", "/drover")
        server = cluster.prepare_restore()
        self.assert_refused(key, server, "restore", self.file)
        self.assertEqual(server.get("/v1/jobs"), [])
        self.assertEqual(snapshot(server, "restore", self.passphrase, self.file), "Snapshot Restored\n")
        return token

    def check_keystore_copy(self, cluster: Cluster) -> None:
        self.assertIn("does not include the root keys", snapshot(cluster.leader(), "save", self.file))
        copy_keys(keystore(cluster.leader()), self.dir / "keys")
        token = cluster.erase_servers()
        copy_keys(self.dir / "keys", keystore(cluster.prepare_restore()))
        snapshot(cluster.leader(), "restore", self.file)
        self.assert_recovered(cluster, token)


class OwnCertificates(PageTest):
    """The steps for a cluster without `cluster init`, which restore into three running servers."""

    def check_followers_get_the_keys(self, etcd: Optional[Etcd]) -> None:
        cluster = self.enterContext(secure_cluster(server_config=etcd.log_block() if etcd else ""))
        token = self.restore_from_one_file(cluster, etcd)
        cluster.leader().stop()  # the followers must already have the restored root keys
        self.assert_recovered(cluster, token)

    def test_followers_get_the_keys_with_raft(self) -> None:
        self.check_followers_get_the_keys(None)

    def test_followers_get_the_keys_with_etcd(self) -> None:
        self.check_followers_get_the_keys(self.enterContext(Etcd()))

    def test_a_keystore_copy_needs_one_follower_and_no_restart(self) -> None:
        self.check_keystore_copy(self.enterContext(secure_cluster()))


class NewCluster(PageTest):
    """Cases that need their own configuration, or change the root keys."""

    def test_one_file_restores_everything_with_etcd(self) -> None:
        with RecommendedCluster() as cluster, Etcd() as etcd:
            cluster.start(from_hosts(etcd.log_block()))
            self.assert_recovered(cluster, self.restore_from_one_file(cluster, etcd))

    def test_going_back_to_a_removed_key(self) -> None:
        cluster = self.enterContext(RecommendedCluster()).start()
        leader, (lagging, follower) = cluster.leader(), cluster.followers()
        snapshot(leader, "save", self.file)
        copy_keys(keystore(leader), self.dir / "keys")
        lagging.stop()  # this server will apply the root key's removal only after its restart
        key = replace_root_key(cluster)
        for server in (follower, leader, lagging):
            server.stop()
            copy_keys(self.dir / "keys", keystore(server))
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
        self.assertRegex(snapshot(follower, "restore", "-force", "-dry-run", self.file),
                         f"{VARIABLE} +its root key is missing")
        snapshot(follower, "restore", "-force", self.file)
        follower.cli("operator", "root", "keyring", "rotate")
        follower.cli("var", "put", "-force", VARIABLE, f"value={cluster.value}")
        cluster.assert_intact()

    def test_a_scheduled_backup_with_vault_transit(self) -> None:
        cluster = self.enterContext(RecommendedCluster()).start()
        vault = Vault(self)
        vault.put("/v1/sys/mounts/transit", {"type": "transit"})
        vault.put("/v1/transit/keys/drover", {})
        vault.put("/v1/sys/policies/acl/backup",
                  {"policy": 'path "transit/encrypt/drover" { capabilities = ["update"] }'})
        (self.dir / "token").write_text(
            vault.put("/v1/auth/token/create", {"policies": ["backup"]})["auth"]["client_token"])
        server, transit = cluster.followers()[0], "-vault-transit-key=transit/drover"
        server.stop()
        server.machine.ok(f"chown -R drover {self.dir}")
        server.add_config(f'''vault {{ address = "{from_hosts(vault.address)}" }}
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
        for one in cluster.servers:
            one.env.update(VAULT_ADDR=from_hosts(vault.address), VAULT_TOKEN=vault.headers["X-Vault-Token"])
        snapshot(server, "save", transit, self.file)

        vault.seal()
        wait_for("the failure is logged", lambda: "Vault is sealed" in server.log())
        newest = max(self.dir.glob("backups/*.snap"))
        self.assertEqual(newest.stat().st_mode & 0o777, 0o600)
        token = cluster.erase_servers()
        server = cluster.prepare_restore()
        self.assert_refused("Vault is sealed", server, "restore", transit, newest)
        vault.unseal()
        self.assertIn("is complete", snapshot(server, "verify", transit, self.file))
        snapshot(server, "restore", transit, newest)
        self.assert_recovered(cluster, token)

    def test_saving_often_and_on_a_full_disk(self) -> None:
        cluster = self.enterContext(RecommendedCluster(servers=1))
        server, = cluster.servers
        server.machine.ok("mount --mkdir -t tmpfs -o size=128m,mode=711 tmpfs /var/lib/drover")
        cluster.start()
        for _ in range(12):
            saved = server.get("/v1/operator/snapshot")
        server.put("/v1/operator/snapshot", saved)
        with self.assertRaisesRegex(OSError, "No space"):
            Path(server.data_dir, "filler").write_bytes(bytes(128 << 20))
        snapshot(server, "save", self.file)


class SharedCluster(PageTest, SharedClusterTest):
    def test_one_file_restores_everything_with_raft(self) -> None:
        self.assert_recovered(self.cluster, self.restore_from_one_file(self.cluster))

    def test_a_keystore_copy_needs_no_restart(self) -> None:
        self.check_keystore_copy(self.cluster)

    def test_saving_and_checking_offline(self) -> None:
        cluster = self.cluster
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

        self.assertIn("1 root key, 1 variable decrypted", snapshot(server, "verify", self.passphrase, self.file))
        self.assert_refused("is incomplete", server, "verify", plain)
        self.assert_refused("-passphrase-file", server, "verify", self.file)
        self.assertIn("Variable", snapshot(server, "inspect", self.file))
        state = json.loads(snapshot(server, "state", "-filter", 'Status == "running"', self.file))
        self.assertEqual([one["ID"] for one in state["Job"]], [JOB])
        self.assertIn(VARIABLE, server.cli("operator", "raft", "state", server.data_dir).stdout)
        entries = server.cli("operator", "raft", "logs", server.data_dir).stdout.splitlines()
        self.assertIn(VARIABLE, str([json.loads(entry)["Command"] for entry in entries]))


if __name__ == "__main__":
    unittest.main(verbosity=2)
