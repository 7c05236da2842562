# SPDX-License-Identifier: Apache-2.0
"""JWT and OIDC logins create tokens according to binding rules, and rejected logins report the reason."""
import json
import os
import subprocess
import sys
import time
import unittest
import urllib.parse
import urllib.request
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import Agent, free_ports, wait_for  # noqa: E402
from oidc import Provider  # noqa: E402


class Login(unittest.TestCase):
    def setUp(self) -> None:
        self.provider = Provider()
        self.addCleanup(self.provider.close)
        self.agent = Agent("acl { enabled = true }", client=False)
        self.addCleanup(self.agent.destroy)
        self.agent.start(ready=False)
        made = wait_for("bootstrap", lambda: self.cli("", "acl", "bootstrap", "-json").stdout)
        self.management: str = json.loads(made)["SecretID"]
        for name, rules in (("look", 'namespace "default" { policy = "read" }'),
                            ("team-web", 'node { policy = "read" }')):
            self.cli(self.management, "acl", "policy", "apply", name, "-", ok=True, stdin=rules)

    def cli(self, token: str, *args: str, ok: bool = False, stdin: str | None = None) -> Any:
        return self.agent.cli(*args, ok=ok, stdin=stdin, env={"NOMAD_TOKEN": token})

    def manage(self, *args: str) -> Any:
        return json.loads(self.cli(self.management, *args, "-json", ok=True).stdout)

    def method(self, kind: str, config: dict[str, Any], *flags: str) -> Any:
        return self.manage("acl", "auth-method", "create", "-name", kind.lower(), "-type", kind, "-max-token-ttl", "1h",
                           "-token-locality", "local", "-config", json.dumps(config), *flags)

    def rule(self, method: str, selector: str, kind: str, name: str) -> None:
        self.manage("acl", "binding-rule", "create", "-auth-method", method, "-selector", selector, "-bind-type", kind,
                    "-bind-name", name)

    def login(self, token: str, *flags: str) -> Any:
        return self.cli("", "login", "-method", "jwt", "-login-token", "-", *flags, stdin=token)

    def refused(self, token: str, status: int, why: str) -> None:
        done = self.login(token)
        self.assertRegex(done.stderr, f"(?s){status} .*{why}")
        self.assertNotIn(token.split(".")[-1], done.stderr)

    def test_jwt_login(self) -> None:
        provider = self.provider
        self.method("JWT", {"JWKSURL": provider.url + "/keys", "BoundAudiences": [provider.CLIENT],
                            "ClaimMappings": {"team": "team", "/project/path": "project"},
                            "ListClaimMappings": {"roles": "roles"}},
                    "-token-name-format", "ci-${value.project}")
        self.rule("jwt", 'value.team == "web" and deploy in list.roles', "policy", "look")
        self.rule("jwt", "value.team is not empty", "policy", "team-${value.team}")
        claims: dict[str, Any] = {"team": "Web", "roles": ["deploy"], "project": {"path": "a\x1b[2J\nb"}}

        made = json.loads(self.login(provider.token(**claims), "-json").stdout)
        self.assertEqual((made["Policies"], made["Type"], made["Global"]), (["team-web"], "client", False))
        self.assertEqual(made["Name"], "ci-a\x1b[2J\nb")
        self.assertIn(r"ci-a\u001b[2J\nb", self.cli(self.management, "acl", "token", "list").stdout)
        self.cli(made["SecretID"], "node", "status", ok=True)
        self.assertIn("403", self.cli(made["SecretID"], "job", "status").stderr)
        made = json.loads(self.login(provider.token(**{**claims, "team": "web"}), "-json").stdout)
        self.assertEqual(sorted(made["Policies"]), ["look", "team-web"])

        good = provider.token(**claims)
        self.refused(provider.token(team="nobody"), 400, "no role or policy bindings matched")
        self.refused(good[:-8] + "AAAAAAAA", 401, "signature")
        self.refused("nonsense", 401, "JWT")
        self.refused(provider.token(team="web", aud="others"), 401, "others")
        self.refused(provider.token(team="web", exp=int(time.time()) - 100), 401, "expired")
        self.refused(provider.token(team="web", iat=int(time.time()) + 1000), 401, "clocks")

        # An unknown key ID refreshes the JWKS. Cached keys keep working while the issuer is unreachable.
        provider.key = type(provider.key)()
        wait_for("the new key is known", lambda: self.login(provider.token(**claims)).returncode == 0)
        self.refused(good, 401, "not known")
        provider.close()
        self.assertEqual(self.login(provider.token(**claims)).returncode, 0)
        self.manage("acl", "auth-method", "update", "jwt", "-config", json.dumps({"JWKSURL": provider.url + "/others"}))
        self.refused(good, 502, "request to http")
        self.manage("acl", "auth-method", "update", "jwt", "-config",
                    json.dumps({"JWTValidationPubKeys": [provider.key.public_pem()],
                                "ClaimMappings": {"team": "team"}}))
        self.assertEqual(self.login(provider.token(**claims)).returncode, 0)

    def test_oidc_browser_login(self) -> None:
        provider, callback = self.provider, f"localhost:{free_ports(1)[0]}"
        provider.people = {"sub": "alice", "email": "alice@example.com"}
        config = {"OIDCDiscoveryURL": provider.url, "OIDCClientID": provider.CLIENT,
                  "OIDCClientSecret": provider.SECRET,
                  "AllowedRedirectURIs": [f"http://{callback}/oidc/callback"], "ClaimMappings": {"email": "email"},
                  "ListClaimMappings": {"groups": "groups"}}
        self.method("OIDC", config, "-default")
        self.rule("oidc", "builders in list.groups", "policy", "look")
        listed = self.cli("", "acl", "auth-method", "list", "-json", ok=True).stdout
        self.assertNotIn(provider.SECRET, listed)
        self.assertIn("403", self.cli("", "acl", "auth-method", "info", "oidc").stderr)

        with subprocess.Popen([self.agent.program, "login", "-json", "-oidc-callback-addr", callback], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              env=dict(self.agent.env, NOMAD_ADDR=self.agent.address)) as login:
            assert login.stdout and login.stderr
            url = next(line.strip() for line in login.stderr if "/login?" in line)
            with urllib.request.urlopen(url, timeout=30) as page:  # redirects to `drover login`
                self.assertIn("go back to the terminal", page.read().decode())
            made = json.loads(login.stdout.read())
        self.assertEqual((made["Name"], made["Policies"]), ("OIDC-oidc", ["look"]))
        self.cli(made["SecretID"], "job", "status", ok=True)

        # The callback is rejected if its nonce, code, state or redirect URI does not match the login.
        begun = {"AuthMethodName": "oidc", "RedirectURI": f"http://{callback}/oidc/callback", "ClientNonce": "one"}
        url = self.agent.put("/v1/acl/oidc/auth-url", begun)["AuthURL"]
        state = urllib.parse.parse_qs(urllib.parse.urlparse(url).query)["state"][0]
        for change, status in (({"ClientNonce": "two"}, 401), ({"Code": "stolen"}, 401), ({"State": "x.y"}, 401),
                               ({"RedirectURI": "http://elsewhere/"}, 400)):
            with self.assertRaisesRegex(Exception, f"HTTP {status}"):
                self.agent.put("/v1/acl/oidc/complete-auth", {**begun, "State": state, "Code": "none", **change})
        provider.close()
        self.manage("acl", "auth-method", "update", "oidc", "-config",
                    json.dumps({**config, "OIDCDiscoveryURL": provider.url + "/other"}))
        self.assertRegex(self.cli("", "login", "-oidc-callback-addr", callback).stderr, "502 .*request to .* failed")

    def test_a_one_time_token_is_single_use(self) -> None:
        def ask(token: str, path: str, body: str = "{}") -> Any:
            return self.cli(token, "operator", "api", "-X", "PUT", path, body)
        once = json.loads(ask(self.management, "/v1/acl/token/onetime").stdout)["OneTimeToken"]["OneTimeSecretID"]
        body = json.dumps({"OneTimeSecretID": once})
        given = json.loads(ask("", "/v1/acl/token/onetime/exchange", body).stdout)["Token"]
        self.assertEqual(given["SecretID"], self.management)
        self.assertIn("used", str(ask("", "/v1/acl/token/onetime/exchange", body)))
        self.assertIn("denied", str(ask("", "/v1/acl/token/onetime")))


if __name__ == "__main__":
    unittest.main()
