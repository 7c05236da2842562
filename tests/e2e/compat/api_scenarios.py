# SPDX-License-Identifier: Apache-2.0
"""What API clients rely on: write indexes, fields that servers fill in, and event types."""
import json
import urllib.request
import uuid
from typing import Any

from drover import DEADLINE, ApiError, wait_for
from scenario import Scenario, differs, jobspec

OIDC = {"OIDCDiscoveryURL": "https://127.0.0.1/", "OIDCClientID": "cluster", "BoundAudiences": ["cluster"]}
METHOD = {"Type": "OIDC", "TokenLocality": "local", "MaxTokenTTL": "1h"}


class AclObjects(Scenario):
    acl = True

    def write(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """Returns the index and the body of the response."""
        request = urllib.request.Request(self.agent.address + path, json.dumps(body).encode() if body else None,
                                         {"X-Nomad-Token": self.agent.token}, method=method)
        with urllib.request.urlopen(request, timeout=DEADLINE) as response:
            return int(response.headers["X-Nomad-Index"]), json.loads(response.read() or "null")

    def test_writes_return_their_index_and_objects_have_hashes(self) -> None:
        objects: dict[str, dict[str, Any]] = {
            "/v1/namespace/a": {"Name": "a"},
            "/v1/acl/policy/a": {"Name": "a", "Rules": 'node { policy = "read" }'},
            "/v1/acl/role": {"Name": "a", "Policies": [{"Name": "a"}]},
            "/v1/acl/token": {"Type": "client", "Policies": ["a"]},
            "/v1/acl/auth-method": {"Name": "a", **METHOD, "Config": OIDC},
            "/v1/acl/binding-rule": {"AuthMethod": "a", "BindType": "role", "BindName": "a"},
        }
        paths = []
        for path, body in objects.items():
            index, created = self.write("PUT", path, body)
            if created:
                path += "/" + (created.get("AccessorID") or created.get("ID") or created["Name"])
            self.assert_has(self.agent.get(path), ModifyIndex=index)
            paths.append(path)
        for path, plural in zip(paths[1:], ("policies", "roles", "tokens", "auth-methods", "binding-rules")):
            self.assertTrue(digest := self.agent.get(path)["Hash"], path)
            self.assertIn(digest, [stub["Hash"] for stub in self.agent.get(f"/v1/acl/{plural}")])
        policy = self.agent.get(paths[1])
        for description, same in (("", True), ("changed", False)):
            self.agent.put(paths[1], policy | {"Description": description})
            self.assertEqual(self.agent.get(paths[1])["Hash"] == policy["Hash"], same)
        for path in reversed(paths):
            previous, index = index, self.write("DELETE", path)[0]
            self.assertGreater(index, previous, path)

    def test_tokens_and_auth_methods_read_back(self) -> None:
        token = json.loads(self.cli("acl", "token", "create", "-policy=a", "-ttl=1h", "-json"))
        path = f"/v1/acl/token/{token['AccessorID']}"
        self.agent.put(path, self.agent.get(path) | {"Name": "renamed"})
        self.assert_has(self.agent.get(path), Name="renamed", ExpirationTTL="1h0m0s")

        # Nomad has -accessor only since version 2.0.
        accessor, secret = str(uuid.uuid4()), str(uuid.uuid4())
        self.cli("acl", "token", "create", "-policy=a", "-accessor", accessor, code=1, error="-accessor")
        self.cli("acl", "token", "create", "-policy=a", "-accessor", accessor, "-", stdin=secret + "\n",
                 code=differs(nomad=1, drover=0))
        self.assertEqual(self.agent.status("GET", f"/v1/acl/token/{accessor}", token=secret),
                         differs(nomad=403, drover=200))

        config = {**OIDC, "OIDCClientSecret": "s" * 32, "OIDCClientAssertion": {"KeySource": "client_secret"}}
        self.cli("acl", "auth-method", "create", "-name=sso", "-type=oidc", "-token-locality=local",
                 "-max-token-ttl=1h", "-config", json.dumps(config))
        method = self.agent.get("/v1/acl/auth-method/sso")
        self.assert_has(method, Type="OIDC")
        self.assert_has(method["Config"]["OIDCClientAssertion"], KeyAlgorithm="HS256",
                        Audience=[OIDC["OIDCDiscoveryURL"]])
        # Nomad stores its own placeholder as the secret, so that every login fails.
        copy: dict[str, Any] = {"Name": "copy", **METHOD, "Config": {**OIDC, "OIDCClientSecret": "redacted"}}
        self.assertEqual(self.agent.status("PUT", "/v1/acl/auth-method", copy), differs(nomad=200, drover=400))


class ApiResponses(Scenario):
    def test_new_cluster_without_acls(self) -> None:
        self.wait_equal(lambda: [key["State"] for key in self.agent.get("/v1/operator/keyring/keys")], ["active"])
        with urllib.request.urlopen(self.agent.address + "/v1/operator/license", timeout=DEADLINE) as response:
            self.assertEqual(response.status, 204)
        for kind in ("policy", "token", "role", "auth-method", "binding-rule"):
            for method in ("GET", "DELETE"):
                with self.assertRaisesRegex(ApiError, "400: ACL support disabled", msg=f"{method} {kind}"):
                    self.agent.request(method, f"/v1/acl/{kind}/{uuid.uuid4()}")
        self.assertEqual(self.agent.status("PUT", "/v1/job/none/scale", {"Count": 1, "Target": {"Group": ""}}), 400)
        with self.assertRaisesRegex(ApiError, "400: .*Invalid key value pair"):
            self.agent.get("/v1/event/stream?topic=Job:::*")

    def test_events_and_allocation_of_a_job(self) -> None:
        service = """
            network {
              port "http" {}
            }
            service {
              provider = "nomad"
              port     = "http"
              check {
                name     = "open"
                type     = "tcp"
                interval = "1s"
                timeout  = "1s"
              }
            }"""
        with urllib.request.urlopen(self.agent.address + "/v1/event/stream", timeout=DEADLINE) as stream:
            self.submit(jobspec("web", group=service))
            path = f"/v1/allocation/{self.wait_alloc('web')}"
            self.assert_has(self.agent.get(path)["NetworkStatus"], Address="")
            checks = wait_for("a check result", lambda: self.agent.get(path + "/checks"))
            self.assertEqual([check["Check"] for check in checks.values()], ["open"])
            self.agent.delete("/v1/job/web?purge=true")

            statuses = []
            for event in (event for line in stream for event in json.loads(line).get("Events", [])):
                if (event["Topic"], event["Type"]) == ("Evaluation", "EvaluationUpdated"):
                    statuses.append(event["Payload"]["Evaluation"]["Status"])
                if (event["Topic"], event["Type"]) == ("Job", "JobDeregistered"):
                    break
        self.assertIn("complete", statuses)
        self.assert_has(event["Payload"], Deleted=True)
