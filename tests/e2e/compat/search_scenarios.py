# SPDX-License-Identifier: Apache-2.0
"""Search, and the lists that a token without access gets."""
from typing import Any, Optional

from scenario import Scenario, differs, fields, jobspec

# The status for a token that may read nothing, in the namespaces "default" and "*".
LISTS = {
    (403, 403): ("jobs?", "jobs/statuses?", "allocations?", "evaluations?", "evaluations/count?", "deployments?",
                 "volumes?type=csi&", "volumes/claims?", "plugins?type=csi&", "nodes?", "node/pool/default/jobs?",
                 "node/pool/default/nodes?", "acl/tokens?", "acl/binding-rules?"),
    (403, 200): ("services?", "scaling/policies?"),
    (200, 200): ("vars?", "volumes?type=host&", "node/pools?", "namespaces?", "acl/roles?", "acl/auth-methods?"),
}


class Search(Scenario):
    acl = True

    def matches(self, route: str, text: str, context: str = "all", token: Optional[str] = None) -> dict[str, Any]:
        found = self.agent.put(f"/v1/{route}", {"Prefix": text, "Text": text, "Context": context}, token=token)
        return {name: ids for name, ids in found["Matches"].items() if ids}

    def test_objects_are_found_only_with_access(self) -> None:
        self.agent.put("/v1/node/pools", {"Name": "shop"})
        self.cli("var", "put", "shop", "a=b")
        self.submit(jobspec("shop", count=0, group="scaling {\n min = 0\n max = 2\n}"))
        created = self.agent.put("/v1/volume/host/create", {"Volume": {"Name": "data", "PluginID": "mkdir"}})["Volume"]
        ids = {"host_volumes": created["ID"], "scaling_policy": self.agent.get("/v1/scaling/policies")[0]["ID"]}

        self.assertEqual(self.matches("search", "sho"), {"jobs": ["shop"], "node_pools": ["shop"], "vars": ["shop"]})
        self.assert_has(self.matches("search/fuzzy", "hop"), node_pools=[{"ID": "shop", "Scope": ["shop"]}],
                        vars=[{"ID": "shop", "Scope": ["default", "shop"]}])
        for context, uuid in ids.items():
            self.assertEqual(self.matches("search", uuid[:8]), {context: [uuid]})
            self.assertEqual(self.matches("search/fuzzy", uuid[:8], context), {context: [{"ID": uuid}]})

        self.cli("acl", "policy", "apply", "outsider", "-", stdin='agent { policy = "read" }')
        token = fields(self.cli("acl", "token", "create", "-policy=outsider"))["Secret ID"]
        for statuses, routes in LISTS.items():
            for route in routes:
                for namespace, status in zip(("default", "*"), statuses, strict=True):
                    with self.subTest(path := f"/v1/{route}namespace={namespace}"):
                        self.assertEqual(self.agent.status("GET", path, token=token), status)
                        if status == 200:
                            self.assertFalse(self.agent.get(path, token=token))
        self.assertEqual(self.matches("search", "", token=token), {})
        for context, text in {"jobs": "shop", "node_pools": "shop", "vars": "shop", **ids}.items():
            with self.subTest(context):
                self.assertEqual(self.matches("search/fuzzy?namespace=*", text[:8], context, token), {})

        # drover shows a node's dynamic volumes only to tokens that may read them in their namespace.
        self.cli("acl", "policy", "apply", "outsider", "-", stdin='node { policy = "read" }')
        node = f"/v1/node/{created['NodeID']}"
        self.wait_equal(lambda: list(self.agent.get(node)["HostVolumes"] or {}), ["data"])
        self.assertEqual(list(self.agent.get(node, token=token)["HostVolumes"]), differs(nomad=["data"], drover=[]))
