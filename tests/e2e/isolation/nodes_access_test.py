# SPDX-License-Identifier: Apache-2.0
"""What a node's secret allows, and how operators decide who joins a pool: docs/operating/machine-identity.md."""
import contextlib
import json
import signal
import subprocess
import time
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, job, process_start, task, wait_for
from token_agent import TokenAgent

ACL = "acl { enabled = true }\n"
INTRO = "/v1/acl/identity/client-introduction-token"


def state_file(client: TokenAgent, name: str) -> Path:
    return Path(client.data_dir, "client", name)


def node_id(client: TokenAgent) -> str:
    return state_file(client, "client-id").read_text()


def node_path(client: TokenAgent) -> str:
    return f"/v1/node/{node_id(client)}"


def secret(client: TokenAgent) -> str:
    return state_file(client, "secret-id").read_text()


def edit_config(agent: TokenAgent, old: str, new: str) -> None:
    path = Path(agent.config)
    path.write_text(path.read_text().replace(old, new, 1))


class NodeCase(unittest.TestCase):
    enforcement = "warn"

    def setUp(self) -> None:
        self.stack = self.enterContext(contextlib.ExitStack())
        self.server = TokenAgent(ACL, client=False)
        self.stack.push(self.server)
        edit_config(self.server, "server {", f"""server {{
          client_introduction {{ enforcement = "{self.enforcement}" }}
          min_heartbeat_ttl = "200ms"
          heartbeat_grace = "1h"
        """)
        self.server.start(ready=False)
        wait_for("a leader", lambda: self.server.get("/v1/status/leader"))
        self.server.token = self.server.put("/v1/acl/bootstrap")["SecretID"]

    def client(self, pool: str = "default") -> TokenAgent:
        client = TokenAgent(ACL, server=False, servers=[f"127.0.0.1:{self.server.rpc}"])
        self.stack.push(client)
        client.token = self.server.token
        edit_config(client, "client {", f'client {{\n  node_pool = "{pool}"')
        return client

    def wait_joined(self, client: TokenAgent, pool: str) -> None:
        def joined() -> bool:
            node = self.server.get(node_path(client))
            return (node["Status"], node["NodePool"]) == ("ready", pool)
        wait_for(f"the node is ready in {pool}", joined)

    def run_one(self, spec: Any) -> str:
        self.server.run_job(spec)
        return str(self.server.wait_running(spec["ID"], 1)[0]["ID"])


class NodeSecret(NodeCase):
    def test_reads_only_its_own_work(self) -> None:
        busy, idle = self.client().start(ready=False), self.client("other").start(ready=False)
        self.wait_joined(idle, "other")
        alloc = self.run_one(job("payroll", [task()]))
        allocations = node_path(busy) + "/allocations"
        self.assertEqual([one["ID"] for one in self.server.get(allocations, token=secret(busy))], [alloc])
        with self.subTest(allocations):
            self.assertEqual(self.server.get(allocations, token=secret(idle)), [])
        for path in ("/v1/search", "/v1/search/fuzzy", "/v1/search/fuzzy?namespace=*"):
            with self.subTest(path):
                search = {"Text": "payr", "Prefix": "payr", "Context": "all"}
                self.assertIn("payroll", str(self.server.put(path, search)))
                self.assertNotIn("payroll", str(self.server.put(path, search, token=secret(idle))))
        for path in (node_path(busy), f"/v1/allocation/{alloc}", "/v1/agent/self", "/v1/agent/members",
                     "/v1/node/pool/default", f"/v1/client/stats?node_id={node_id(busy)}"):
            with self.subTest(path):
                self.assertEqual(self.server.status("GET", path, token=secret(idle)), 403)

    def test_cannot_undo_the_operator_but_drains_on_shutdown(self) -> None:
        client = self.client()
        edit_config(client, "client {", 'leave_on_terminate = true\nclient {\n  drain_on_shutdown { deadline = "1h" }')
        client.start(ready=False)
        self.run_one(job("batch", [task()], kind="batch"))  # keeps the drain in progress
        self.run_one(job("system", [task()], kind="system"))
        path, own = node_path(client), secret(client)

        self.server.put(path + "/eligibility", {"Eligibility": "ineligible"})
        self.assertEqual(self.server.status("PUT", path + "/eligibility", {"Eligibility": "eligible"}, own), 403)
        self.server.put(path + "/drain", {"DrainSpec": {"Deadline": 7200 * 10**9, "IgnoreSystemJobs": True}})
        strategy = self.server.get(path)["DrainStrategy"]
        self.assertEqual(self.server.status("PUT", path + "/drain", {"MarkEligible": True}, own), 403)
        self.assertEqual(self.server.status("PUT", path + "/purge", token=own), 403)
        self.server.put(path + "/drain", {"DrainSpec": {"Deadline": 0}}, token=own)
        self.assertEqual(self.server.get(path)["DrainStrategy"], strategy)

        client.process.send_signal(signal.SIGTERM)
        wait_for("the agent begins to leave", lambda: "draining this node" in client.log())
        self.server.delete("/v1/job/batch")
        self.assertEqual(client.process.wait(DEADLINE), 0)
        self.server.wait_status("system", "complete")
        self.assertEqual(self.server.get(path)["SchedulingEligibility"], "ineligible")


class Introduction(NodeCase):
    enforcement = "strict"

    def intro(self, pool: str) -> str:
        return str(self.server.cli("node", "intro", "create", "-node-pool", pool, "-ttl", "30m").stdout)

    def apply_pool(self, name: str, ttl: str) -> None:
        self.server.cli("node", "pool", "apply", "-", stdin=f'node_pool "{name}" {{ node_identity_ttl = "{ttl}" }}')

    def test_joining_or_changing_a_pool_needs_a_token(self) -> None:
        client = self.client("web").start(ready=False)
        wait_for("an outcome", lambda: "no introduction token" in client.log() or self.server.get("/v1/nodes"))
        self.assertEqual(self.server.get("/v1/nodes"), [])
        state_file(client, "intro_token.jwt").write_text(self.intro("web"))
        self.wait_joined(client, "web")

        client.stop()
        edit_config(client, '"web"', '"gpu"')
        client.start(ready=False)
        wait_for("the refusal", lambda: "the token is for node pool" in client.log())
        self.assertEqual(self.server.get(node_path(client))["NodePool"], "web")

        client.stop()
        with open(client.log_path, "ab") as log:
            client.process = subprocess.Popen(
                [client.program, "agent", "-config", client.config, "-client-intro-token", self.intro("gpu")],
                stdout=log, stderr=log, env=client.env)
        self.wait_joined(client, "gpu")
        wait_for("a new identity", lambda: client.get("/v1/client/identity")["Claims"]["nomad_node_pool"] == "gpu")

        # A purged node rejoins with its stored identity. Its introduction token file still names the old pool.
        client.stop()
        self.server.put(node_path(client) + "/purge")
        client.start(ready=False)
        self.wait_joined(client, "gpu")

    def test_identities_are_renewed_and_tasks_survive_their_expiry(self) -> None:
        self.apply_pool("web", "2s")
        client = self.client("web").start(ready=False, env={"NOMAD_CLIENT_INTRO_TOKEN": self.intro("web")})
        alloc = self.run_one(job("app", [task()]) | {"NodePool": "web"})
        pid = client.wait_processes("^/bin/sleep 3600", 1)[0]
        started = process_start(pid)
        self.assertNotIn(b"INTRO_TOKEN", Path(f"/proc/{pid}/environ").read_bytes())
        wait_for("the identity is stored", state_file(client, "node_identity.jwt").exists)

        def claims() -> Any:
            return client.get("/v1/client/identity")["Claims"]

        first = json.loads(self.server.cli("node", "identity", "get", "-json", node_id(client)).stdout)
        self.assertEqual((first["sub"], first["exp"] - first["iat"]), (f"node:global:web:{node_id(client)}:default", 2))
        wait_for("a renewal", lambda: claims()["jti"] != first["jti"])

        client.stop()
        expired = time.time() + 2
        self.apply_pool("web", "1h")
        wait_for("the identity expires", lambda: time.time() > expired)
        client.start(ready=False)
        wait_for("a renewal after the restart", lambda: claims()["exp"] > expired)
        wait_for("the task is recovered", lambda: client.get(f"/v1/client/allocation/{alloc}/stats")["Tasks"])
        self.assertEqual(process_start(pid), started)
        self.assertEqual([(one["ID"], one["ClientStatus"]) for one in self.server.allocs("app")], [(alloc, "running")])

        seen = {claims()["jti"]}
        self.server.cli("node", "identity", "renew", node_id(client))
        seen.add(claims()["jti"])
        self.server.put("/v1/client/identity/renew", {"NodeID": node_id(client)})
        self.assertEqual(len(seen | {claims()["jti"]}), 3)
        self.assertRegex(self.server.cli("node", "identity", "get", node_id(client)).stdout, r"nomad_node_pool +web")

    def test_a_pool_is_deleted_only_when_unused(self) -> None:
        self.apply_pool("gpu", "1h")
        self.assertEqual(self.server.get("/v1/node/pool/gpu")["NodeIdentityTTL"], 3600 * 10**9)
        self.server.run_job(job("train", [task()]) | {"NodePool": "gpu"})
        self.assertIn("has nodes or live jobs", self.server.cli("node", "pool", "delete", "gpu", ok=False).stderr)
        self.server.delete("/v1/job/train?purge=true")
        self.server.cli("node", "pool", "delete", "gpu")
        self.assertEqual(self.server.status("GET", "/v1/node/pool/gpu"), 404)

    def test_invalid_input_is_refused(self) -> None:
        for path, body in ((INTRO, {"TTL": "-1s"}), (INTRO, {"NodePool": "all"}), (INTRO, {"NodePool": "a b"}),
                           ("/v1/node/pools", {"Name": "default"}), ("/v1/node/pool/a", {"Name": "b"}),
                           ("/v1/node/pools", {"Name": "a", "NodeIdentityTTL": -1})):
            self.assertEqual(self.server.status("PUT", path, body), 400, body)
        self.assertNotIn("client_introduction", self.server.log())
        edit_config(self.server, '"strict"', '"strikt"')
        validated = self.server.cli("config", "validate", self.server.config, ok=False)
        self.assertIn("expected none, warn or strict", validated.stderr)


if __name__ == "__main__":
    unittest.main()
