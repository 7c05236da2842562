# SPDX-License-Identifier: Apache-2.0
"""A real Vault with file storage, so that tokens and leases survive a restart. KV 1 is at kv/, KV 2 at secret/."""
import json
import unittest
from typing import Any

from consul import READ_POLICY, Consul
from drover import ApiError, wait_for
from external_server import ExternalServer

POLICY = """
path "kv/*"           { capabilities = ["read", "list"] }
path "secret/*"       { capabilities = ["read", "list"] }
path "consul/creds/*" { capabilities = ["read"] }
path "pki/issue/*"    { capabilities = ["update"] }
"""


class Vault(ExternalServer):
    def __init__(self, test: unittest.TestCase, ha_storage: Consul | None = None,
                 listener: dict[str, Any] | None = None) -> None:
        super().__init__(test, "vault")
        self._extra_listeners = [listener] if listener else []
        self._storage: dict[str, Any] = {"file": {"path": "data"}}
        if ha_storage:
            self._storage = {"consul": {"address": f"127.0.0.1:{ha_storage.port}", "token": ha_storage.token,
                                        "disable_registration": "true"}}
        self._configure(self)
        self.start(sealed=True)
        keys = self.put("/v1/sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self._unseal_key: str = keys["keys"][0]
        self.headers["X-Vault-Token"] = keys["root_token"]
        self.unseal()
        self.version: str = self.get("/v1/sys/seal-status")["version"]
        self._root_accessor: str = self.lookup(keys["root_token"])["accessor"]
        self.put("/v1/sys/mounts/kv", {"type": "kv"})
        self.put("/v1/sys/mounts/secret", {"type": "kv", "options": {"version": "2"}})
        wait_for("KV 2 is initialized", lambda: self.get("/v1/secret/config"))

    def _configure(self, server: ExternalServer) -> None:
        (server.dir / "config.json").write_text(json.dumps({
            "storage": self._storage, "disable_mlock": True, "disable_clustering": True, "api_addr": server.address,
            "listener": [{"tcp": {"address": f"127.0.0.1:{server.port}", "tls_disable": True}}, *self._extra_listeners],
        }))

    def start_standby(self, test: unittest.TestCase) -> ExternalServer:
        """Starts a second Vault on `ha_storage`, which redirects requests to this one."""
        standby = ExternalServer(test, "vault")
        self._configure(standby)
        standby.spawn(["server", "-config=config.json"], lambda: standby.get("/v1/sys/seal-status"))
        standby.put("/v1/sys/unseal", {"key": self._unseal_key})
        return standby

    def start(self, sealed: bool = False) -> None:
        self.spawn(["server", "-config=config.json"], lambda: self.get("/v1/sys/seal-status"))
        if not sealed:
            self.unseal()

    def seal(self) -> None:
        self.put("/v1/sys/seal")

    def unseal(self) -> None:
        self.put("/v1/sys/unseal", {"key": self._unseal_key})
        wait_for("Vault is active", lambda: self.get("/v1/sys/health"))

    def enable_jwt_auth(self, agent_address: str, ca_pem: str = "", /, **role: object) -> None:
        """Accepts the workload identities of a running agent for the role nomad-workloads."""
        self.put("/v1/sys/policies/acl/workloads", {"policy": POLICY})
        self.put("/v1/sys/auth/jwt-nomad", {"type": "jwt"})
        self.put("/v1/auth/jwt-nomad/config", {"jwks_url": f"{agent_address}/.well-known/jwks.json",
                                               "jwks_ca_pem": ca_pem})
        defaults: dict[str, object] = {"bound_audiences": ["vault.io"], "user_claim": "nomad_job_id",
                                       "token_policies": ["workloads"], "token_period": "1h"}
        self.update_role(**(defaults | role))

    def update_role(self, **fields: object) -> None:
        """Changes the given fields. A new token_period applies to existing tokens at their next renewal."""
        self.put("/v1/auth/jwt-nomad/role/nomad-workloads", dict(fields, role_type="jwt"))

    def enable_consul_secrets(self, consul: Consul, ttl: str = "1h") -> None:
        """Serves leased Consul tokens at consul/creds/app."""
        self.put("/v1/sys/mounts/consul", {"type": "consul"})
        self.put("/v1/consul/config/access", {"address": f"127.0.0.1:{consul.port}", "token": consul.token})
        self.put("/v1/consul/roles/app", {"consul_policies": [READ_POLICY], "ttl": ttl})

    def enable_pki(self) -> None:
        """Issues certificates at pki/issue/web."""
        self.put("/v1/sys/mounts/pki", {"type": "pki"})
        self.put("/v1/pki/root/generate/internal", {"common_name": "test CA", "key_type": "ec", "ttl": "24h"})
        self.put("/v1/pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})

    def lookup(self, token: str) -> dict[str, Any]:
        """Returns Vault's data about the token. Raises ApiError if the token is not valid."""
        return dict(self.put("/v1/auth/token/lookup", {"token": token})["data"])

    def revoke(self, token: str) -> None:
        self.put("/v1/auth/token/revoke", {"token": token})

    def token_accessors(self) -> list[str]:
        """Lists all tokens except the root token."""
        return [accessor for accessor in self._list("/v1/auth/token/accessors") if accessor != self._root_accessor]

    def leases(self, path: str = "consul/creds/app") -> list[str]:
        return [f"{path}/{name}" for name in self._list(f"/v1/sys/leases/lookup/{path}")]

    def _list(self, path: str) -> list[str]:
        try:
            return list(self.request("LIST", path)["data"]["keys"])
        except ApiError as error:
            if error.code != 404:
                raise
            return []
