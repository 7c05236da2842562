# SPDX-License-Identifier: Apache-2.0
"""Lists, searches, events, metrics and errors reveal no objects that the token cannot read."""
import json
import re
import unittest
import urllib.error
import urllib.request
from typing import Any

from drover import Agent, job, task, wait_for

# All test objects are in the namespace "default".
POLICIES = {
    "nothing": 'quota { policy = "read" }',
    "elsewhere": """namespace "team" {
      policy = "read"
      variables { path "*" { capabilities = ["list"] } }
    }
    node { policy = "read" }
    node_pool "gpu" { policy = "read" }""",
    "reader": """namespace "default" {
      policy = "read"
      variables { path "app/*" { capabilities = ["list"] } }
    }
    node { policy = "read" }
    node_pool "default" { policy = "read" }"""}
WHO = (*POLICIES, "everything")
REFUSED = (403, "Permission denied")
MISSING = "8e0f2a4c-0000-4000-8000-000000000001"

# The expected results of list requests. Each constant has one tuple for the namespace "default" and one for "*", with
# an item for each token in WHO: None is a 403, "none" an empty list, and "some" a non-empty one.
STRICT = ((None, None, "some", "some"), (None, "none", "some", "some"))
SOFT = ((None, None, "some", "some"), ("none", "none", "some", "some"))
OPEN = (("none", "none", "some", "some"),) * 2
NODES = ((None, "some", "some", "some"),) * 2
LISTS = {"/v1/jobs": STRICT, "/v1/allocations": STRICT, "/v1/evaluations": STRICT, "/v1/deployments": STRICT,
         "/v1/services": SOFT, "/v1/vars": OPEN, "/v1/namespaces": OPEN, "/v1/node/pools": OPEN, "/v1/nodes": NODES,
         "/v1/node/{node}/allocations": ((None, "none", "some", "some"),) * 2,
         "/v1/jobs/statuses": STRICT, "/v1/node/pool/default/nodes": ((None, None, "some", "some"),) * 2,
         "/v1/node/pool/default/jobs": ((None, None, "some", "some"),) * 2,
         "/v1/node/pool/gpu/nodes": ((None, "none", None, "none"),) * 2,
         "/v1/node/pool/gpu/jobs": ((None, "none", None, "none"),) * 2,
         "/v1/acl/tokens": ((None, None, None, "some"),) * 2}

# For a token without access, these routes must respond the same whether or not the object exists.
OBJECTS = ("/v1/job/{web}", "/v1/job/{web}/summary", "/v1/job/{web}/allocations", "/v1/job/{web}/versions",
           "/v1/allocation/{alloc}", "/v1/client/fs/ls/{alloc}?path=/", "/v1/client/allocation/{alloc}/stats",
           "/v1/evaluation/{eval}", "/v1/evaluation/{eval}/allocations", "/v1/deployment/{deployment}",
           "/v1/deployment/allocations/{deployment}", "/v1/service/{web}", "/v1/var/{web}", "/v1/acl/token/{token}",
           "/v1/acl/policy/{policy}", "/v1/node/pool/{pool}")


class Visibility(unittest.TestCase):
    def ask(self, who: str, path: str, body: Any = None) -> "tuple[int, str]":
        request = urllib.request.Request(self.agent.address + path, method="PUT" if body else "GET",
                                         data=json.dumps(body).encode() if body else None,
                                         headers={"X-Nomad-Token": self.secrets[who]})
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                if "/event/" in path:
                    return answer.status, b"".join(answer.readline() for _ in range(2)).decode()
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def setUp(self) -> None:
        self.agent = Agent("acl { enabled = true }")
        self.addCleanup(self.agent.destroy)
        self.agent.start(ready=False)
        wait_for("a leader", lambda: self.agent.get("/v1/status/leader"))
        first = wait_for("bootstrap", lambda: self.agent.put("/v1/acl/bootstrap"))
        self.secrets: dict[str, str] = {"everything": first["SecretID"]}
        for name, rules in POLICIES.items():
            self.assertEqual(self.ask("everything", f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})[0], 200)
            made = self.ask("everything", "/v1/acl/token", {"Name": name, "Type": "client", "Policies": [name]})
            self.secrets[name] = json.loads(made[1])["SecretID"]
        self.put("/v1/var/app/key", {"Path": "app/key", "Items": {"a": "b"}})
        wait_for("the driver", lambda: any(
            self.agent.driver_healthy(node, "raw_exec") for node in self.rows("/v1/nodes")))
        service = {"Name": "web", "Provider": "nomad"}
        self.put("/v1/jobs", {"Job": job("web", [task()], Services=[service], Update={"MaxParallel": 1})})
        wait_for("its service", lambda: self.rows("/v1/services"))
        wait_for("its task", lambda: any(one["ClientStatus"] == "running" for one in self.rows("/v1/allocations")))

    def put(self, path: str, body: Any) -> None:
        status, text = self.ask("everything", path, body)
        self.assertEqual(status, 200, text)

    def rows(self, path: str) -> Any:
        return json.loads(self.ask("everything", path)[1])

    def names(self, who: str, text: str) -> Any:
        """Returns the fuzzy search matches for the text."""
        return json.loads(self.ask(who, "/v1/search/fuzzy", {"Text": text})[1])["Matches"]

    def test_what_each_token_sees(self) -> None:
        node, alloc = self.rows("/v1/nodes")[0]["ID"], self.rows("/v1/allocations")[0]
        with self.subTest("lists"):
            for path, seen in LISTS.items():
                for ns, row in zip(("default", "*"), seen):
                    for who, wanted in zip(WHO, row):
                        status, text = self.ask(who, f"{path.format(node=node)}?namespace={ns}")
                        if status == 200:
                            text = "some" if json.loads(text) else "none"
                        self.assertEqual((status, text), (200, wanted) if wanted else REFUSED, (path, ns, who))
        with self.subTest("jobs that are asked for by name"):
            web, other = {"ID": "web"}, {"ID": "web", "Namespace": "team"}
            self.assertEqual(self.ask("elsewhere", "/v1/jobs/statuses?namespace=team", {"Jobs": [web]}), REFUSED)
            self.assertEqual(self.ask("elsewhere", "/v1/jobs/statuses", {"Jobs": [web, other]}), (200, "[]"))
            self.assertEqual(len(json.loads(self.ask("reader", "/v1/jobs/statuses", {"Jobs": [web, other]})[1])), 1)
        with self.subTest("a node is evaluated by who may write to nodes"):
            self.assertEqual(self.ask("reader", f"/v1/node/{node}/evaluate", {"NodeID": node}), REFUSED)
        with self.subTest("policies: their own"):
            for who in POLICIES:
                self.assertEqual([one["Name"] for one in json.loads(self.ask(who, "/v1/acl/policies")[1])], [who])
        with self.subTest("search"):
            every = ["allocs", "deployment", "evals", "jobs", "namespaces", "node_pools", "nodes", "vars"]
            for who, contexts in zip(WHO, ([], ["nodes"], every, every)):
                found = json.loads(self.ask(who, "/v1/search", {"Prefix": "", "Context": "all"})[1])["Matches"]
                self.assertEqual(sorted(name for name, ids in found.items() if ids), contexts, who)
            for who in ("nothing", "elsewhere"):
                self.assertEqual(self.ask(who, "/v1/search", {"Prefix": "w", "Context": "jobs"}), REFUSED)
                self.assertEqual(self.ask(who, "/v1/search/fuzzy", {"Text": "we", "Context": "tasks"}), REFUSED)
                self.assertEqual(self.names(who, "web"), {})
            for who in ("reader", "everything"):
                self.assertEqual(self.names(who, "EB")["jobs"], [{"ID": "web", "Scope": ["default", "web"]}])
        with self.subTest("events"):
            for who in WHO:
                status, text = self.ask(who, "/v1/event/stream?topic=Job&index=1")
                self.assertEqual((status, '"web"' in text),
                                 (200, True) if who in ("reader", "everything") else (403, False), who)
        with self.subTest("metrics"):
            for who in WHO:
                text = self.ask(who, "/v1/metrics")[1]
                self.assertEqual(('"job":"web"' in text, node in text),
                                 (who in ("reader", "everything"), who != "nothing"), who)
        with self.subTest("errors"):
            here = {"web": "web", "alloc": alloc["ID"], "eval": alloc["EvalID"],
                    "deployment": self.rows("/v1/deployments")[0]["ID"],
                    "token": self.rows("/v1/acl/token/self")["AccessorID"], "policy": "reader", "pool": "default"}
            for who in ("nothing", "elsewhere"):
                for ns in ("default", "team"):
                    for path in OBJECTS:
                        mark = "&" if "?" in path else "?"
                        there, missing = (self.ask(who, f"{path.format(**names)}{mark}namespace={ns}") for names in (
                            here, {name: MISSING for name in here}))
                        with self.subTest(who=who, ns=ns, path=path):
                            self.assertEqual(there, (missing[0], re.sub(MISSING, here["alloc"], missing[1])))
                            self.assertNotIn('"', there[1])


if __name__ == "__main__":
    unittest.main()
