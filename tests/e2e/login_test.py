# SPDX-License-Identifier: Apache-2.0
"""JWT and OIDC logins create tokens according to binding rules, and rejected logins report the reason."""
import contextlib
import hashlib
import hmac
import http.client
import json
import ssl
import subprocess
import time
import unittest
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

from drover import Agent, free_ports, wait_for
from oidc import Provider, SigningKey, decoded, encoded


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
        self.refused(provider.token(team="web", iat=int(time.time()) + 1000), 401, "clock skew")

        # An unknown key ID refreshes the JWKS. Cached keys keep working while the issuer is unreachable.
        provider.key = type(provider.key)()
        wait_for("the new key is known", lambda: self.login(provider.token(**claims)).returncode == 0)
        self.refused(good, 401, "which is unknown")
        provider.close()
        self.assertEqual(self.login(provider.token(**claims)).returncode, 0)
        wait_for("an unknown key is an outage", lambda: "502" in self.login(good).stderr)
        self.manage("acl", "auth-method", "update", "jwt", "-config", json.dumps({"JWKSURL": provider.url + "/others"}))
        self.refused(good, 502, "request to http")
        self.manage("acl", "auth-method", "update", "jwt", "-config",
                    json.dumps({"JWTValidationPubKeys": [provider.key.public_pem()],
                                "ClaimMappings": {"team": "team"}}))
        self.assertEqual(self.login(provider.token(**claims)).returncode, 0)

    def assertion_of_login(self) -> tuple[dict[str, str], bytes, bytes]:
        """Logs in, checks the claims of the client assertion, and returns its header, signed text and signature."""
        provider = self.provider
        login = {"AuthMethodName": "oidc", "RedirectURI": provider.url, "ClientNonce": "nonce"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", provider.port)) as browser:
            browser.request("GET", self.agent.put("/v1/acl/oidc/auth-url", login)["AuthURL"])
            redirect = dict(urllib.parse.parse_qsl(browser.getresponse().headers["Location"].partition("?")[2]))
        self.agent.put("/v1/acl/oidc/complete-auth", {**login, "State": redirect["state"], "Code": redirect["code"]})
        text, _, signature = provider.assertions.pop().rpartition(".")
        header, claims = (json.loads(decoded(part)) for part in text.split("."))
        self.assertEqual([claims[name] for name in ("iss", "sub", "aud")], [provider.CLIENT] * 2 + [provider.url])
        self.assertTrue(claims["jti"] and claims["nbf"] <= time.time() < claims["exp"], claims)
        return header, text.encode(), decoded(signature)

    def test_logins_with_one_token_name_own_different_runs(self) -> None:
        wait_for("the feature level", lambda: "raised the feature level" in self.agent.log())
        self.method("JWT", {"JWKSURL": self.provider.url + "/keys", "BoundAudiences": [self.provider.CLIENT]})
        self.cli(self.management, "acl", "policy", "apply", "runs", "-", ok=True,
                 stdin='namespace "default" { policy = "write" }')
        self.rule("jwt", "", "policy", "runs")
        alice, again, bob = (json.loads(self.login(self.provider.token(sub=subject), "-json").stdout)["SecretID"]
                             for subject in ("alice", "alice", "bob"))
        run_id = self.cli(alice, "submit", "-detach", "-gpus", "9", "true", ok=True).stdout.strip()
        self.assertIn(run_id, self.cli(again, "runs", "-mine", ok=True).stdout)
        self.assertNotIn(run_id, self.cli(bob, "runs", "-mine", ok=True).stdout)

    def test_client_assertions(self) -> None:
        provider, key, secret = self.provider, SigningKey(), "s" * 32
        provider.people = {"sub": "alice"}
        wait_for("the feature level", lambda: "raised the feature level" in self.agent.log())

        def configure(source: str, client_secret: str = "redacted", **assertion: Any) -> Any:
            return self.method("OIDC", {"OIDCDiscoveryURL": provider.url, "OIDCClientID": provider.CLIENT,
                                        "OIDCClientSecret": client_secret, "AllowedRedirectURIs": [provider.url],
                                        "OIDCClientAssertion": {"KeySource": source, **assertion}})

        configure("nomad", secret)
        self.rule("oidc", "", "policy", "look")
        header, text, signature = self.assertion_of_login()
        published, = self.agent.get("/.well-known/jwks.json")["keys"]
        self.assertEqual(header["kid"], published["kid"])
        padded = pow(int.from_bytes(signature), 65537, int.from_bytes(decoded(published["n"])))
        self.assertEqual(padded.to_bytes(256)[-32:], hashlib.sha256(text).digest())

        # The retry has a new assertion. The first attempt has used up the code, and the error names both failures.
        provider.failures["/token"] = [503]
        self.assertRaisesRegex(Exception, "401.*invalid_grant.*after.*503", self.assertion_of_login)
        self.assertEqual(len({provider.assertions.pop(), provider.assertions.pop()}), 2)

        configure("client_secret", ExtraHeaders={"tenant": "a"})  # the placeholder keeps the stored secret
        header, text, signature = self.assertion_of_login()
        self.assertEqual(header, {"alg": "HS256", "typ": "JWT", "tenant": "a"})
        self.assertEqual(signature, hmac.digest(secret.encode(), text, "sha256"))

        pem, certificate, file = key.pem.decode(), key.certificate(), Path(self.agent.dir, "client.pem")
        file.write_text(pem + certificate)
        der = ssl.PEM_cert_to_DER_cert(certificate)
        for private_key, name, key_id in (
                ({"PemKey": pem, "KeyID": "one"}, "kid", "one"),
                ({"PemKey": "redacted", "PemCert": certificate}, "x5t#S256", encoded(hashlib.sha256(der).digest())),
                ({"PemKeyFile": str(file), "PemCertFile": str(file), "KeyIDHeader": "x5t"}, "x5t",
                 encoded(hashlib.sha1(der).digest()))):
            self.assertNotIn("PRIVATE KEY", str(configure("private_key", PrivateKey=private_key, KeyAlgorithm="RS384")))
            header, text, signature = self.assertion_of_login()
            self.assertEqual(header, {"alg": "RS384", "typ": "JWT", name: key_id})
            self.assertEqual(signature, key.use("dgst", "-sha384", "-sign", stdin=text))
        file.unlink()
        self.assertRaisesRegex(Exception, "cannot sign the client assertion.*client.pem", self.assertion_of_login)

        invalid: list[tuple[str, dict[str, Any], str]] = [
            ("vault", {}, "expected one of"),
            ("nomad", {"ExtraHeaders": {"alg": "none"}}, "cannot set"),
            ("client_secret", {"KeyAlgorithm": "HS512"}, "at least 64"),
            ("private_key", {}, "set PrivateKey"),
            ("private_key", {"PrivateKey": {"PemKey": pem}}, "exactly one of KeyID"),
            ("private_key", {"PrivateKey": {"PemKey": certificate, "KeyID": "a"}}, "RSA private key"),
            ("private_key", {"PrivateKey": {"PemKey": "redacted", "KeyID": "a"}}, "placeholder"),
            ("private_key", {"PrivateKey": {"PemKeyFile": "key.pem", "KeyID": "a"}}, "absolute"),
        ]
        for source, assertion, error in invalid:
            self.assertRaisesRegex(Exception, f"400 .*{error}", configure, source, **assertion)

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

        def browser_login() -> tuple[str, str]:
            with subprocess.Popen([self.agent.program, "login", "-json", "-oidc-callback-addr", callback], text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                  env=dict(self.agent.env, NOMAD_ADDR=self.agent.address)) as login:
                assert login.stdout and login.stderr
                url = next(line.strip() for line in login.stderr if "/login?" in line)
                with urllib.request.urlopen(url, timeout=30) as page:  # redirects to `drover login`
                    self.assertIn("go back to the terminal", page.read().decode())
                return login.stdout.read(), login.stderr.read()

        provider.callback = {"iss": "https://other.example"}
        self.assertRegex(browser_login()[1], "401 .*issuer is .*other.example")
        provider.callback = {}
        provider.failures = {"/keys": [503], "/userinfo": [429]}
        made = json.loads(browser_login()[0])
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
