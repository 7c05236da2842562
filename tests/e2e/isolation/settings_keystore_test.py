#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of docs/operating/keystore.md against a real Vault."""
import json
import os
import shutil
import unittest
from pathlib import Path
from typing import Any

from drover import wait_for
from files_with import files_with
from layered_agent import LayeredAgent
from vault import Vault

PLAIN, ENCRYPTED = {1}, {2}  # the sets of key file format numbers expected in a keystore


def keystore(server: LayeredAgent) -> Path:
    return Path(server.data_dir, "server", "keystore")


def key_files(server: LayeredAgent) -> list[dict[str, Any]]:
    return [json.loads(path.read_text()) for path in keystore(server).glob("*.json")]


def formats(server: LayeredAgent) -> set[int]:
    return {file["Format"] for file in key_files(server)}


def write_variable(server: LayeredAgent, path: str = "first") -> None:
    server.put(f"/v1/var/{path}", {"Items": {"value": path}})


class Keystore(unittest.TestCase):
    def setUp(self) -> None:
        self.vault = Vault(self)
        self.vault.put("/v1/sys/mounts/transit", {"type": "transit"})
        for key in ("one", "two"):
            self.vault.put(f"/v1/transit/keys/{key}")
        for operation in ("encrypt", "decrypt"):
            self.vault.put(f"/v1/sys/policies/acl/{operation}",
                           {"policy": f'path "transit/{operation}/*" {{ capabilities = ["update"] }}'})
        self.token = self.create_token("encrypt", "decrypt")

    def create_token(self, *policies: str) -> str:
        response = self.vault.put("/v1/auth/token/create", {"policies": policies, "period": "1h"})
        return str(response["auth"]["client_token"])

    def block(self, key: str = "one", active: bool = True, token: str = "") -> str:
        return f"""keyring "transit" {{
            name       = "{key}"
            active     = {json.dumps(active)}
            address    = "{self.vault.address}"
            token      = "{token or self.token}"
            mount_path = "transit/"
            key_name   = "{key}"
        }}\n"""

    def start_server(self, settings: str) -> LayeredAgent:
        server = LayeredAgent(self)
        server.write(settings)
        server.restart()
        return server

    def assert_readable(self, server: LayeredAgent, path: str = "first") -> None:
        """Checks that this server can decrypt the variable. The read is stale, so the server uses its own keys."""
        self.assertEqual(wait_for(path, lambda: server.get(f"/v1/var/{path}?stale"))["Items"], {"value": path})

    def test_only_a_start_needs_vault(self) -> None:
        server = LayeredAgent(self)
        for settings, message in (
                (self.block(token=self.create_token("encrypt")), "decrypt with Vault transit key transit/one"),
                (self.block(active=False), "0 blocks have active"),
                (self.block() + self.block("two"), "2 blocks have active"),
                (self.block().replace("key_name", "keyname"), 'unknown key "keyname"')):
            server.write(settings)
            self.assertIn(message, server.refused_start())
        server.write(self.block())
        server.restart()
        wait_for("the token is renewed", lambda: self.vault.lookup(self.token).get("last_renewal"))
        self.vault.seal()
        # A sealed Vault prevents the start even though the server has no root key to decrypt yet.
        self.assertIn("Vault is sealed", server.refused_start())
        self.vault.unseal()
        server.restart()

        self.vault.stop()
        write_variable(server)
        server.cli("operator", "root", "keyring", "rotate")
        write_variable(server, "second")
        server.kill9()
        self.assertEqual(formats(server), ENCRYPTED)
        log = server.refused_start()
        self.assertIn('keyring "transit"', log)
        self.assertNotIn(self.token, log)
        self.vault.start()
        server.restart()
        self.assert_readable(server)
        self.assert_readable(server, "second")

    def test_moving_an_existing_keystore(self) -> None:
        server = self.start_server("")
        write_variable(server)
        original, = key_files(server)

        def restart(settings: str, expected_formats: set[int]) -> None:
            server.write(settings)
            server.restart()
            self.assertEqual(formats(server), expected_formats)
            self.assert_readable(server)

        restart(self.block(token="expired"), PLAIN)
        self.assertRegex(server.log(), "ERROR.*the root keys stay unencrypted")
        restart(self.block(), ENCRYPTED)
        self.assertEqual(files_with(original["Key"], server.data_dir), [])

        self.vault.put("/v1/transit/keys/one/rotate")
        restart(self.block(), ENCRYPTED)
        self.vault.put("/v1/transit/keys/one/config", {"min_decryption_version": 2})
        restart(self.block(), ENCRYPTED)

        before = key_files(server)
        for settings, message in (("", "encrypted by Vault"), (self.block("two"), "encrypted by Vault"),
                                  (self.block(active=False) + 'keyring "awskms" { active = true }', "awskms")):
            server.write(settings)
            self.assertIn(message, server.refused_start())
            self.assertEqual(key_files(server), before)
        restart(self.block(active=False) + self.block("two"), ENCRYPTED)
        for variable, key in ((self.token, ""), ("overridden", self.token)):
            server.env["VAULT_TOKEN"] = variable
            restart(f'vault {{ address = "{self.vault.address}" token = "{key}" }}\n'
                    'keyring "transit" { active = true mount_path = "transit" key_name = "two" }', ENCRYPTED)

        restart(self.block("two", active=False) + 'keyring "aead" { active = true }', PLAIN)
        restart("", PLAIN)
        self.assertEqual(key_files(server), [original])
        self.assertEqual(os.listdir(keystore(server)), [original["KeyID"] + ".json"])

    def test_each_server_encrypts_the_keys_that_it_receives(self) -> None:
        first = self.start_server(self.block())
        write_variable(first)
        join = f'server {{ bootstrap_expect = 0 retry_join = ["127.0.0.1:{first.serf}"] }}\n'
        second = self.start_server(f'name = "second"\n{join}{self.block("two")}')
        third = self.start_server(f'name = "third"\n{join}')
        for server in (second, third):
            self.assert_readable(server)
        first.cli("operator", "root", "keyring", "rotate")
        write_variable(first, "second")
        for server, expected in ((first, ENCRYPTED), (second, ENCRYPTED), (third, PLAIN)):
            self.assert_readable(server, "second")
            wait_for("both key files", lambda: len(key_files(server)) == 2)
            self.assertEqual(formats(server), expected)

    def test_backups(self) -> None:
        lost = self.start_server(self.block())
        write_variable(lost)
        lost.write("a long enough passphrase", "passphrase")
        with_keys = (f"-passphrase-file={lost.dir}/passphrase", f"{lost.dir}/keys.snap")
        without_keys = f"{lost.dir}/plain.snap"
        lost.cli("operator", "snapshot", "save", *with_keys)
        lost.cli("operator", "snapshot", "save", without_keys)
        lost.stop()

        def restore(server: LayeredAgent, expected_formats: set[int], *args: str) -> None:
            server.cli("operator", "snapshot", "restore", *args)
            self.assert_readable(server)
            self.assertEqual(wait_for("the key file", lambda: formats(server)), expected_formats)
            server.stop()

        restore(self.start_server(self.block("two")), ENCRYPTED, *with_keys)
        plain = self.start_server("")
        restore(plain, PLAIN, *with_keys)
        for source in (plain, lost):
            server = self.start_server(self.block())
            shutil.copytree(keystore(source), keystore(server), dirs_exist_ok=True)
            if source is lost:
                self.assertIn("restart", server.cli("operator", "snapshot", "restore", without_keys, ok=False).stderr)
                server.restart()
            restore(server, ENCRYPTED, without_keys)


if __name__ == "__main__":
    unittest.main(verbosity=2)
