# SPDX-License-Identifier: Apache-2.0
"""Node pools, dynamic metadata and host volumes of clients that join, restart and leave."""
import unittest
from pathlib import Path
from typing import Any

from drover import ApiError, job, task, wait_for
from token_agent import TokenAgent

POOL = """node_pool "gpu" {
  scheduler_config {
    %s
  }
}"""
META = "/v1/client/metadata"


def edit_config(agent: TokenAgent, old: str, new: str) -> None:
    Path(agent.config).write_text(Path(agent.config).read_text().replace(old, new, 1))


class NodePools(unittest.TestCase):
    def setUp(self) -> None:
        self.server = TokenAgent(client=False)
        self.addCleanup(self.server.destroy)
        edit_config(self.server, "server {", "server {\nsearch { limit_query = 3 }\n")
        self.server.start(ready=False)
        wait_for("a leader", lambda: self.server.get("/v1/status/leader"))

    def join(self, settings: str) -> tuple[TokenAgent, str]:
        """Starts a client in the pool "gpu". Returns it and its node's ID."""
        client = TokenAgent(server=False, servers=[f"127.0.0.1:{self.server.rpc}"])
        self.addCleanup(client.destroy)
        edit_config(client, "client {", f'client {{\nnode_pool = "gpu"\n{settings}\n')
        client.start()
        node = client.get("/v1/agent/self")["stats"]["client"]["node_id"]
        wait_for("the node", lambda: self.server.get(f"/v1/node/{node}")["Status"] == "ready")
        return client, node

    def place(self, name: str, pool: str = "gpu") -> tuple[str, int]:
        """Runs a job, and returns its node and the memory_max that it was granted."""
        self.server.run_job(job(name, [task(Resources={"CPU": 100, "MemoryMB": 64, "MemoryMaxMB": 128})])
                            | {"NodePool": pool})
        [stub] = wait_for("a placement", lambda: self.server.allocs(name))
        resources = self.server.get(f"/v1/allocation/{stub['ID']}")["AllocatedResources"]
        return stub["NodeID"], resources["Tasks"]["t"]["Memory"]["MemoryMaxMB"]

    def create_volume(self, node: str) -> Any:
        return self.server.put("/v1/volume/host/create", {"Volume": {"Name": "data", "NodeID": node}})["Volume"]

    def test_pool_settings_override_the_cluster(self) -> None:
        def apply(settings: str, ok: bool = True) -> Any:
            return self.server.cli("node", "pool", "apply", "-", stdin=POOL % settings, ok=ok)
        for _ in range(2):
            self.join("")
        busy, _ = self.place("first")
        apply("memory_oversubscription_enabled = true")
        self.assertEqual(self.place("packed"), (busy, 128))
        apply('scheduler_algorithm = "spread"')
        idle, memory_max = self.place("spread")
        self.assertNotEqual(idle, busy)
        self.assertEqual(memory_max, 0)
        self.assertEqual(self.place("anywhere", "all"), (busy, 0))

        self.server.cli("operator", "scheduler", "set-config", "-scheduler-algorithm=spread",
                        "-memory-oversubscription=true")
        apply('scheduler_algorithm = "binpack"')
        self.assertEqual(self.place("inherits-memory"), (busy, 128))
        apply("memory_oversubscription_enabled = false")
        self.assertEqual(self.place("inherits-algorithm"), (idle, 0))
        self.assertIn("Memory Oversubscription Enabled = false", self.server.cli("node", "pool", "info", "gpu").stdout)
        self.assertIn("expected binpack or spread", apply('scheduler_algorithm = "best"', ok=False).stderr)

    def test_limit_query_truncates_fuzzy_search(self) -> None:
        for name, truncated in (("gpu-a", False), ("gpu-b", True)):  # they sort after the two built-in pools
            self.server.put("/v1/node/pools", {"Name": name})
            found = self.server.put("/v1/search/fuzzy", {"Text": "gpu", "Context": "node_pools"})
            self.assertEqual([match["ID"] for match in found["Matches"]["node_pools"]], ["gpu-a"])
            self.assertEqual(found["Truncations"], {"node_pools": truncated})

    def test_what_outlives_a_node(self) -> None:
        for collects in ("true", "false"):
            client, node = self.join(f"gc_volumes_on_node_gc = {collects}")
            volume = self.create_volume(node)
            client.kill9()
            self.server.put(f"/v1/node/{node}/purge")
        self.assertEqual([one["ID"] for one in self.server.get("/v1/volumes?type=host")], [volume["ID"]])

        self.server.run_job(job("train", [task()]) | {"NodePool": "gpu"})
        client.start()
        self.server.wait_running("train", 1)

    def test_deleted_volume_keeps_its_data_until_its_task_ends(self) -> None:
        _, node = self.join("")
        volume = self.create_volume(node)
        data = Path(volume["HostPath"])
        script = f"trap '' INT TERM; touch {data}/busy; while [ -e {data}/busy ]; do sleep 0.05; done"
        self.server.run_job(job("db", [task(command="/bin/sh", args=("-c", script), KillTimeout=30 * 10**9)],
                                Volumes={"v": {"Name": "v", "Type": "host", "Source": "data"}}) | {"NodePool": "gpu"})
        wait_for("the task", (data / "busy").exists)
        self.server.delete("/v1/job/db?purge=true")
        self.server.delete(f"/v1/volume/host/{volume['ID']}?wait=1ms")
        # Once the node has created another volume, it has also seen the earlier deletion.
        self.server.put("/v1/volume/host/create", {"Volume": {"Name": "later"}})
        (data / "busy").unlink()
        wait_for("the removal", lambda: not data.exists())

    def test_metadata_survives_restarts_without_a_server(self) -> None:
        client, node = self.join('meta {\nrack = "r1"\ndisk = "hdd"\nzone = "a"\n}')

        def wait_registered(*values: Any) -> None:
            wait_for(f"the metadata {values}", lambda: values == tuple(
                map(self.server.get(f"/v1/node/{node}")["Meta"].get, ("rack", "disk", "zone"))))
        self.server.cli("node", "meta", "apply", f"-node-id={node}", "-unset=disk")
        wait_registered("r1", None, "a")

        self.server.kill9()
        client.cli("node", "meta", "apply", "rack=r2")
        with self.assertRaisesRegex(ApiError, "expected at most 262144"):
            client.put(META, {"Meta": {"rack": "x" * 2**18}})
        client.kill9()
        client.start(ready=False)
        self.assertEqual(wait_for("the API", lambda: client.get(META))["Dynamic"], {"disk": None, "rack": "r2"})
        client.cli("node", "meta", "apply", "rack=r3")
        self.server.start(ready=False)
        wait_registered("r3", None, "a")

        edit_config(client, 'zone = "a"', 'zone = "b"')
        client.put("/v1/agent/reload")
        wait_registered("r3", None, "b")

        client.kill9()
        Path(client.data_dir, "client/node_meta.json").write_text("[]")
        refused = client.cli("agent", "-config", client.config, ok=False)
        self.assertIn("node_meta.json: expected a JSON object", refused.stdout + refused.stderr)


if __name__ == "__main__":
    unittest.main()
