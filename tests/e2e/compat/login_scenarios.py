# SPDX-License-Identifier: Apache-2.0
"""OIDC and JWT logins: whether they succeed, and which policies they grant."""
import contextlib
import http.client
import urllib.parse
from typing import Any

from drover import ApiError
from oidc import EdwardsKey, Provider, SigningKey
from scenario import Scenario, differs

CALLBACK = "http://localhost:4649/oidc/callback"
REFUSED = "refused"
RULES = {  # bind name: selector
    "anyone": "",
    "staff": "staff in list.groups",
    "no-groups": "list.groups is empty",
    "not-guest": "guests not in list.groups",
    "not-red": 'value.colour != "red"',
    "level-${value.level}": 'value.level == "7"',
    "first-${value.first}": 'value.first == "Staff"',
}
POLICIES = ("anyone", "staff", "no-groups", "not-guest", "not-red", "level-7", "first-staff")


class Logins(Scenario):
    acl = True

    def configure(self, config: str) -> str:
        self.provider = self.enterContext(contextlib.closing(Provider()))
        self.agent.env.update(http_proxy=self.provider.url, HTTP_PROXY=self.provider.url, no_proxy="", NO_PROXY="")
        self.methods = 0
        return config

    def add_method(self, kind: str = "OIDC", rules: dict[str, str] | None = None, **config: Any) -> None:
        """Creates the auth method for the next logins."""
        self.methods += 1
        self.method = f"method-{self.methods}"
        config = {"OIDCDiscoveryURL": self.provider.issuer, "ListClaimMappings": {"groups": "groups"},
                  "ClaimMappings": {"colour": "colour", "level": "level", "/groups/0": "first"}, **config}
        if kind == "OIDC":
            config |= {"OIDCClientID": Provider.CLIENT, "OIDCClientSecret": Provider.SECRET,
                       "AllowedRedirectURIs": [CALLBACK], "OIDCEnablePKCE": True}
        self.agent.put("/v1/acl/auth-method", {"Name": self.method, "Type": kind, "TokenLocality": "local",
                                               "MaxTokenTTL": "1h", "Config": config})
        for name, selector in (rules or {"anyone": ""}).items():
            self.agent.put("/v1/acl/binding-rule", {"AuthMethod": self.method, "Selector": selector,
                                                    "BindType": "policy", "BindName": name})

    def policies(self, path: str, body: dict[str, str]) -> str:
        try:
            return " ".join(sorted(self.agent.put(path, {"AuthMethodName": self.method, **body})["Policies"]))
        except ApiError as error:
            self.error = error.body
            return REFUSED

    def login(self, user_info: dict[str, Any] | None = None, callback: dict[str, str] | None = None,
              **claims: Any) -> str:
        """Logs in with these additions to the UserInfo, the callback and the ID token."""
        self.provider.people = {"sub": "alice", **claims}
        self.provider.user_info = {"sub": "alice", **(user_info or {})}
        self.error = ""
        login = {"AuthMethodName": self.method, "RedirectURI": CALLBACK, "ClientNonce": f"n{len(self.provider.asked)}"}
        try:
            url = self.agent.put("/v1/acl/oidc/auth-url", login)["AuthURL"]
        except ApiError as error:
            return str(error)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.provider.port)) as browser:
            browser.request("GET", url)
            query = dict(urllib.parse.parse_qsl(browser.getresponse().headers["Location"].partition("?")[2]))
        return self.policies("/v1/acl/oidc/complete-auth", {**login, "State": query["state"], "Code": query["code"],
                                                            "Iss": query["iss"], **(callback or {})})

    def expect(self, case: str, actual: str, expected: str) -> None:
        with self.subTest(case):
            self.assertEqual(actual, expected, self.error)

    def test_the_same_provider_gives_the_same_policies(self) -> None:
        for name in POLICIES:
            self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": 'node { policy = "read" }'})
        self.check_claims()
        self.check_validation()
        self.check_provider_variants()

    def check_claims(self) -> None:
        self.add_method(rules=RULES)
        staff = "anyone not-guest staff"
        self.expect("UserInfo wins", self.login({"groups": ["staff"]}, groups=["everyone"], colour="red"), staff)
        self.expect("only in the ID token", self.login(groups=["staff"], colour="red"), staff)
        self.expect("null in UserInfo", self.login({"groups": None}, groups=["staff"], colour="red"),
                    "anyone no-groups not-guest")
        self.expect("a string as a list", self.login(groups="staff", colour="red"), staff)
        self.expect("missing claims", self.login(), "anyone no-groups not-guest not-red")
        self.expect("an empty group", self.login(groups=[""], colour="red"), "anyone no-groups not-guest")
        self.expect("a fraction", self.login(groups=["guests"], level=7.0, colour="red"), "anyone level-7")
        self.expect("an array index", self.login(groups=["Staff", "guests"], colour="red"), "anyone first-staff")
        self.expect("objects as groups", self.login(groups=["a", {"name": "guests"}]), REFUSED)
        self.expect("an object as a value", self.login(colour={"name": "red"}), REFUSED)
        self.add_method(rules={"staff": 'value.colour == `["red",1]`'})
        self.expect("a list as a value", self.login(colour=["red", 1]), "staff")
        # drover skips a rule whose bind name lacks a claim. Nomad substitutes "", and fails if the result is invalid.
        self.add_method(rules={"anyone": "", "staff${value.colour}": ""})
        self.expect("a missing claim in a name", self.login(), differs(nomad="anyone staff", drover="anyone"))
        self.expect("an invalid name", self.login(colour="a b"), differs(nomad=REFUSED, drover="anyone"))

    def check_validation(self) -> None:
        self.add_method()
        client = Provider.CLIENT
        tokens: list[tuple[dict[str, Any], str]] = [
            ({"aud": [client, "other"], "azp": client}, "anyone"),
            ({"aud": [client, "other"], "azp": "other"}, REFUSED),
            ({"aud": [client, "other"]}, REFUSED), ({"aud": ["api", "other"], "azp": client}, REFUSED),
            ({"azp": "other"}, REFUSED), ({"aud": "api", "azp": client}, "anyone"), ({"aud": "api"}, REFUSED),
            ({"iss": "http://other"}, REFUSED)]
        for claims, expected in tokens:
            self.expect(str(claims), self.login(**claims), expected)
        self.expect("another subject's UserInfo", self.login({"sub": "bob"}), REFUSED)
        self.expect("another issuer's UserInfo", self.login({"iss": "http://other"}), REFUSED)
        self.expect("another issuer's callback", self.login(callback={"Iss": "http://other"}), REFUSED)
        # drover's older CLIs do not pass the parameter on.
        self.expect("no issuer", self.login(callback={"Iss": ""}), differs(nomad=REFUSED, drover="anyone"))

    def check_provider_variants(self) -> None:
        provider = self.provider
        self.add_method(rules={"staff": RULES["staff"]})
        provider.signs_user_info = True
        self.expect("signed UserInfo", self.login({"groups": ["staff"]}), "staff")
        provider.signs_user_info, provider.secret_in_body = False, True
        self.expect("client_secret_post", self.login(groups=["staff"]), "staff")

        provider.secret_in_body, provider.issuer = False, provider.url + "/edwards"
        provider.key = EdwardsKey()
        with self.subTest("EdDSA"):
            self.add_method(SigningAlgs=["EdDSA"])
            self.expect("OIDC", self.login(), "anyone")
            self.add_method("JWT", SigningAlgs=["EdDSA"])
            self.expect("JWT", self.policies("/v1/acl/login", {"LoginToken": provider.token()}), "anyone")
        # Without SigningAlgs, Nomad accepts only RS256.
        self.add_method()
        self.expect("default algorithms", self.login(), differs(nomad=REFUSED, drover="anyone"))

        provider.key = SigningKey()
        provider.issuer = "http://198.51.100.2:1"  # a closed port of the test's network; the provider is the proxy
        self.add_method()
        self.expect("OIDC through a proxy", self.login(), "anyone")
        self.add_method("JWT")
        self.expect("JWT through a proxy", self.policies("/v1/acl/login", {"LoginToken": provider.token()}), "anyone")
