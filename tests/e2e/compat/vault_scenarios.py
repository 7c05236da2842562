# SPDX-License-Identifier: Apache-2.0
"""A real Vault: `setup vault`, the agent's flags and variables, secret paths, and the Nomad secrets engine."""
import json
from pathlib import Path

from drover import ApiError
from loopback_certificate import loopback_certificate
from ports import free_ports
from scenario import SLEEP, Scenario, differs, jobspec
from vault import Vault

READER = """
vault {}
secret "s" {
  provider = "vault"
  path     = "/kv/a"
}
env { FROM_BLOCK = "${secret.s.word}" }
template {
  destination = "local/out"
  data        = <<EOT
{{ with secret "secret/metadata/a" }}{{ .Data.current_version }}{{ end }}
{{ with secret "pki/cert/ca" }}{{ .Data.certificate | regexMatch "BEGIN CERTIFICATE" }}{{ end }}
{{ with secret "sys/tools/random" "" }}{{ len .Data.random_bytes }}{{ end }}
EOT
}
"""


class VaultOverSocket(Scenario):
    def configure(self, config: str) -> str:
        socket = f"{self.agent.dir}/vault.sock"
        self.vault = Vault(self, listener={"unix": {"address": socket}})
        self.agent.flags = ["-vault-enabled", f"-vault-address=unix://{socket}",
                            "-vault-create-from-role", "nomad-workloads"]
        return config.replace(',vault"', '"') + """
vault {
  name                  = "default"
  address               = "http://127.0.0.1:1"
  jwt_auth_backend_path = "jwt-nomad/"
  default_identity {
    aud  = ["vault.io"]
    ttl  = "1h"
    env  = true
    file = true
  }
}"""

    def test_secret_paths_and_exposed_identity(self) -> None:
        vault = self.vault
        vault.enable_pki()
        vault.enable_jwt_auth(self.agent.address)
        vault.put("/v1/sys/policies/acl/workloads", {"policy": "\n".join(
            f'path "{path}/*" {{ capabilities = ["read", "update"] }}' for path in ("kv", "secret", "sys/tools"))})
        vault.put("/v1/kv/a", {"word": "plain"})
        vault.put("/v1/secret/data/a", {"data": {"word": "versioned"}})
        script = ("cat local/out; echo $FROM_BLOCK; test -n \"$NOMAD_TOKEN_vault_default\" && "
                  "grep -cF $NOMAD_TOKEN_vault_default secrets/nomad_vault_default.jwt")
        self.submit(jobspec("reader", f"{script}; {SLEEP}", task=READER))
        self.wait_log(self.wait_alloc("reader"), "1\ntrue\n44\nplain\n1\n")


class VaultOverTls(Scenario):
    acl = True

    def configure(self, config: str) -> str:
        port, = free_ports(1)
        cert, key = loopback_certificate(self.agent.dir)
        self.vault = Vault(self, listener={"tcp": {"address": f"127.0.0.1:{port}", "tls_cert_file": cert,
                                                   "tls_key_file": key}})
        self.agent.env["VAULT_CACERT"] = cert
        self.agent.flags = ["-dev-vault", f"-vault-address=https://127.0.0.1:{port}"]
        return config.replace(',vault"', '"')

    def test_setup_and_secrets_engine(self) -> None:
        for part in (self.check_setup, self.check_upgrade_report, self.check_secrets_engine):
            with self.subTest(part.__name__):
                part()

    def task_token(self, namespace: str) -> str:
        """Runs the job `web` in the namespace, and returns its Vault token."""
        file = Path(self.agent.dir, f"{namespace}.token")
        self.submit(jobspec("web", f"echo $VAULT_TOKEN > {file}; {SLEEP}", job=f'namespace = "{namespace}"',
                            task="vault {}"))
        self.wait_equal(lambda: file.read_text()[-1:], "\n")
        return file.read_text().strip()

    def can_read(self, token: str, path: str) -> bool:
        request = {"token": token, "paths": [f"secret/data/{path}"]}
        return "read" in self.vault.put("/v1/sys/capabilities", request)["capabilities"]

    def check_setup(self) -> None:
        setup = ("setup", "vault", f"-jwks-url={self.agent.address}/.well-known/jwks.json")
        self.agent.env.update(VAULT_ADDR=self.vault.address, VAULT_TOKEN="wrong")
        self.cli(*setup, "-y", code=1, error="permission denied")
        self.agent.env["VAULT_TOKEN"] = self.vault.headers["X-Vault-Token"]
        self.cli(*setup, code=1, error="-y")
        self.cli(*setup, "-y")
        self.vault.update_role(token_period="2h")
        self.cli(*setup, "-y")
        self.assertEqual(self.vault.get("/v1/auth/jwt-nomad/role/nomad-workloads")["data"]["token_period"], 7200)

        token = self.task_token("default")
        self.assertEqual([self.can_read(token, path) for path in ("default/web", "default/web/db", "default/other")],
                         [True, True, False])
        self.cli("namespace", "apply", "blue")
        self.assertTrue(self.can_read(self.task_token("blue"), "blue/web"))
        # Nomad's role gives jobs of the same name one Vault entity, which has the namespace of the latest login.
        self.assertEqual(self.can_read(token, "blue/web"), differs(nomad=True, drover=False))

        for _ in range(2):
            self.cli("setup", "vault", "-destroy", "-y")
        self.assertNotIn("jwt-nomad/", self.vault.get("/v1/sys/auth")["data"])
        self.assertRaises(ApiError, self.vault.get, "/v1/sys/policies/acl/nomad-workloads")

    def check_upgrade_report(self) -> None:
        self.assert_has(json.loads(self.cli("setup", "vault", "-check", "-json")),
                        JobsWithoutVaultIdentity=[], OutdatedNodes=[])
        self.cli("setup", "vault", "-check", token="", code=1, error="403")
        self.assertEqual(self.agent.status("GET", "/v1/operator/upgrade-check/other"), 404)

    def check_secrets_engine(self) -> None:
        agent, vault = self.agent, self.vault
        self.cli("acl", "policy", "apply", "readers", "-", stdin='namespace "default" { policy = "read" }')
        vault.put("/v1/sys/mounts/nomad", {"type": "nomad"})
        vault.put("/v1/nomad/config/access", {"address": agent.address, "token": agent.token})
        vault.put("/v1/nomad/config/lease", {"ttl": "1h", "max_ttl": "8h"})
        vault.put("/v1/nomad/role/reader", {"policies": "readers"})
        lease = vault.get("/v1/nomad/creds/reader")
        token = lease["data"]["secret_id"]
        vault.put("/v1/sys/leases/renew", {"lease_id": lease["lease_id"]})
        self.assertEqual([agent.status("GET", path, token=token) for path in ("/v1/jobs", "/v1/nodes")], [200, 403])
        vault.put("/v1/sys/leases/revoke", {"lease_id": lease["lease_id"], "sync": True})
        self.assertEqual(agent.status("GET", "/v1/jobs", token=token), 403)
