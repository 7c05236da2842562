# SPDX-License-Identifier: Apache-2.0
"""Configures a real Vault as an OIDC provider with one user."""
import unittest
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from vault import Vault

PROVIDER = "/v1/identity/oidc/provider/test"


class VaultProvider(Vault):
    def __init__(self, test: unittest.TestCase, redirect_uri: str, display_name: str) -> None:
        super().__init__(test)
        self.put("/v1/sys/auth/userpass", {"type": "userpass"})
        self.put("/v1/auth/userpass/users/ada", {"password": "test"})
        user = self.put("/v1/auth/userpass/login/ada", {"password": "test"})["auth"]
        self.put(f"/v1/identity/entity/id/{user['entity_id']}", {"metadata": {"name": display_name}})
        self.put("/v1/identity/oidc/scope/profile", {"template": '{"name": {{identity.entity.metadata.name}}}'})
        self.put("/v1/identity/oidc/client/drover", {"redirect_uris": [redirect_uri], "assignments": ["allow_all"]})
        self.put(PROVIDER, {"allowed_client_ids": ["*"], "scopes_supported": ["profile"]})
        client = self.get("/v1/identity/oidc/client/drover")["data"]
        self.auth_method_config: dict[str, Any] = {
            "OIDCDiscoveryURL": self.address + PROVIDER, "OIDCClientID": client["client_id"],
            "OIDCClientSecret": client["client_secret"], "AllowedRedirectURIs": [redirect_uri],
            "OIDCScopes": ["profile"], "ClaimMappings": {"name": "name"}}
        self.headers["X-Vault-Token"] = user["client_token"]

    def authorize(self, url: str) -> str:
        """Approves the authorization request at `url` as the user, and returns the URL to redirect to.

        Vault's login page would make this request, but the Vault that the tests use is built without its web UI.
        """
        query = urlsplit(url).query
        return f"{dict(parse_qsl(query))['redirect_uri']}?{urlencode(self.get(f'{PROVIDER}/authorize?{query}'))}"
