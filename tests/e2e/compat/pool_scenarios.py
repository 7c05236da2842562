# SPDX-License-Identifier: Apache-2.0
"""Node pools, dynamic node metadata and node identities."""
import json
import urllib.request

from scenario import Scenario, differs, fields, jobspec, table

GPU = 'node_pool "gpu" {\n description = "Training"\n meta { owner = "ml" }\n}'
ON_RACK = 'constraint {\n attribute = "${meta.rack}"\n value = "r7"\n}'


class Pools(Scenario):
    def pools(self, query: str) -> list[str]:
        return [pool["Name"] for pool in self.agent.get(f"/v1/node/pools?{query}")]

    def test_pool_without_nodes(self) -> None:
        train = jobspec("train", job='node_pool = "gpu"')
        self.cli("job", "run", "-detach", "-", stdin=train, code=1, error="nonexistent node pool")
        self.cli("node", "pool", "apply", "-", stdin=GPU)
        self.submit(train)
        self.wait_equal(lambda: "blocked" in [one["Status"] for one in self.agent.get("/v1/evaluations")], True)
        info = self.cli("node", "pool", "info", "gp")
        self.assertEqual(fields(info), {"Name": "gpu", "Description": "Training", "Node Identity TTL": "24h0m0s"})
        self.assertIn("Metadata\nowner = ml\n", info)

        self.assertEqual(self.pools("per_page=2"), ["all", "default"])
        self.assertEqual(self.pools("per_page=1&next_token=default"), ["default"])
        self.assertEqual(self.pools("reverse=true"), ["gpu", "default", "all"])
        self.assertEqual(table(self.cli("node", "pool", "list", '-filter=Description == "Training"')),
                         [{"Name": "gpu", "Description": "Training"}])

        self.cli("node", "pool", "delete", "gpu", code=1, error="jobs")
        self.cli("node", "pool", "delete", "no/such", code=1, error="not found")
        self.agent.delete("/v1/job/train?purge=true")
        self.cli("node", "pool", "delete", "gpu")
        with urllib.request.urlopen(f"{self.agent.address}/v1/event/stream?topic=NodePool:gpu&index=1",
                                    timeout=60) as stream:
            events = (event for line in stream for event in json.loads(line).get("Events", []))
            for kind in ("NodePoolUpserted", "NodePoolDeleted"):
                event = next(events)
                self.assertEqual((event["Type"], event["Payload"]["NodePool"]["Name"]), (kind, "gpu"))

        path = f"{self.agent.dir}/pool"
        self.cli("node", "pool", "init", path)
        self.cli("node", "pool", "init", path, code=1, error="already exists")
        self.cli("node", "pool", "apply", path)
        self.assertEqual(self.pools("prefix=e"), ["example"])
        self.cli("node", "pool", "init", "-out=json", f"{path}.json")
        # This example has scheduler settings, which Nomad supports only in its Enterprise edition.
        self.cli("node", "pool", "apply", "-json", f"{path}.json", code=differs(nomad=1, drover=0))

    def test_dynamic_metadata_places_waiting_jobs(self) -> None:
        node = self.agent.get("/v1/nodes")[0]["ID"]
        static = self.agent.get(f"/v1/node/{node}")["Meta"]
        self.assertEqual(self.agent.get("/v1/client/metadata"), {"Meta": static, "Static": static, "Dynamic": {}})
        for kind in ("service", "system"):
            self.submit(jobspec(kind, "echo ${meta.rack}; exec sleep 3600", kind=kind, job=ON_RACK))
        self.wait_equal(lambda: {one["Status"] for one in self.agent.get("/v1/evaluations")}, {"complete", "blocked"})

        self.cli("node", "meta", "apply", f"-node-id={node[:8]}", "-unset=connect.log_level,absent", "rack=r7")
        read = json.loads(self.cli("node", "meta", "read", "-json"))
        self.assert_has(read, Static=static, Dynamic={"rack": "r7", "connect.log_level": None})
        self.assertNotIn("connect.log_level", read["Meta"])
        self.assertIn("Dynamic Meta\nconnect.log_level = <unset>\n", self.cli("node", "meta", "read"))
        for kind in ("service", "system"):
            self.wait_log(self.wait_alloc(kind), "r7\n")
        self.assertEqual(self.agent.get(f"/v1/node/{node}")["Meta"], read["Meta"])

        for meta in ({}, {"": "x"}, {"a b": "x"}, {"a..b": "x"}, {"1a": "x"}, {"a/b": "x"}, {"a": 1}):
            self.assertEqual(self.agent.status("POST", "/v1/client/metadata", {"Meta": meta}), 400, meta)
        self.cli("node", "meta", "apply", "-unset=rack")
        self.assertEqual(self.agent.get("/v1/client/metadata")["Dynamic"], {"connect.log_level": None})

    def test_introduction_token_and_identity(self) -> None:
        token = json.loads(self.cli("node", "intro", "create", "-node-pool=default", "-ttl=1m", "-json"))
        self.assertEqual(token["JWT"].count("."), 2)
        node = self.agent.get("/v1/nodes")[0]["ID"]
        claims = json.loads(self.cli("node", "identity", "get", "-json", node))
        self.assert_has(claims, nomad_node_id=node, nomad_node_pool="default")
        self.assertEqual(len(claims), 9)
        self.cli("node", "identity", "renew", node)
        self.wait_equal(lambda: self.agent.get("/v1/client/identity")["Claims"]["jti"] != claims["jti"], True)
