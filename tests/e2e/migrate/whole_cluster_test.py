# SPDX-License-Identifier: Apache-2.0
"""Follows docs/operating/migrating-from-nomad.md with a real Nomad cluster whose services are in use."""
import unittest
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, missing
from drover import job, task, wait_for
from live_workload import PERIODIC, Traffic, fetch, service_job, task_pids
from nomad_cluster import Member, NomadCluster
from require import require
from vault import Vault

JOBS = {"plain": service_job("plain", "raw_exec", "host"),
        "isolated": service_job("isolated", "exec", "bridge"),
        "container": service_job("container", "docker", "bridge", f'image = "{IMAGE}"')}
PAGE = ["secret", "variable"]
CONFIG = """
autopilot {{
  server_stabilization_time = "1s"
  last_contact_threshold    = "10s"
}}
vault {{
  enabled = true
  address = "{vault}"
  default_identity {{
    aud = ["vault.io"]
    ttl = "1h"
  }}
}}
plugin "docker" {{
  config {{
    endpoint    = "unix://{docker}"
    infra_image = "pause:1"
    gc {{
      image = false
      dangling_containers {{ enabled = false }}  # the two clients share the daemon
    }}
  }}
}}
"""


class WholeCluster(unittest.TestCase):
    def setUp(self) -> None:
        require(not missing(), str(missing()))
        self.vault = Vault(self)
        docker = self.enterContext(Dockerd())
        pause = docker.api("POST", "/containers/create", {"Image": IMAGE, "Cmd": ["sleep", "3600"]})["Id"]
        docker.api("POST", f"/commit?container={pause}&repo=pause&tag=1", {})
        docker.remove_containers()
        self.docker = docker
        self.cluster = self.enterContext(NomadCluster(
            3, 2, acl=True, tls=True, drivers="raw_exec,exec,docker",
            config=CONFIG.format(vault=self.vault.address, docker=docker.socket),
            client_config="template {\nnomad_retry { attempts = 0 }\n}"))
        self.addCleanup(self.cluster.print_logs)
        self.api = self.cluster.api
        self.vault.enable_jwt_auth(self.api.address, self.cluster.ca.read_text())
        self.vault.put("/v1/kv/page", {"text": PAGE[0]})
        self.api.put("/v1/var/nomad/jobs", {"Items": {"text": PAGE[1]}})
        wait_for("Vault's fingerprint", lambda: all(
            "vault.version" in self.api.get(f"/v1/node/{each.node_id}")["Attributes"] for each in self.cluster.clients))
        for text in (*JOBS.values(), PERIODIC):
            self.cluster.run(text)
        self.allocs = {alloc["ID"]: alloc for name in JOBS for alloc in self.api.wait_running(name, 2)}
        wait_for("the deployments",
                 lambda: {one["Status"] for one in self.api.get("/v1/deployments")} == {"successful"})
        wait_for("a periodic run", self.finished_runs)
        self.pids = task_pids()
        self.assertEqual((len(self.pids), len(self.urls())), (6, 6))
        self.traffic = Traffic(self.urls(), PAGE)
        self.addCleanup(self.traffic.stop)

    def urls(self) -> list[str]:
        return sorted(f"http://{one['Address']}:{one['Port']}/"
                      for name in JOBS for one in self.api.get(f"/v1/service/{name}"))

    def allocs_with(self, *statuses: str) -> dict[str, Any]:
        return {one["ID"]: one for one in self.api.get("/v1/allocations") if one["ClientStatus"] in statuses}

    def finished_runs(self) -> set[str]:
        return set(self.allocs_with("complete")) - set(self.allocs)

    def pause_scheduling(self, paused: bool) -> None:
        self.api.cli("operator", "scheduler", "set-config", f"-pause-eval-broker={str(paused).lower()}")

    def wait_for_nodes(self, *statuses: str) -> None:
        wait_for(f"nodes that are {statuses}", lambda: statuses == tuple(
            node["Status"] for node in self.api.get("/v1/operator/migration")["Nodes"]))

    def import_state(self) -> None:
        self.pause_scheduling(True)
        wait_for("the last periodic run", lambda: set(self.allocs_with("pending", "running")) == set(self.allocs))
        snapshot = self.cluster.snapshot()
        self.api.drover("migrate", "check", "-snapshot", snapshot, "-address", self.api.address,
                        "-config", self.api.config, "-config", self.cluster.clients[0].config)
        self.api.drover("migrate", "state", "-snapshot", snapshot, "-data-dir", self.api.drover_dir,
                        "-address", self.api.address)

    def place_late_alloc(self) -> str:
        """Lets Nomad place an allocation that the snapshot lacks, on the first client. Returns its directory."""
        self.api.delete("/v1/job/periodic")
        for run in self.api.get("/v1/jobs?prefix=periodic/"):
            self.api.delete(f"/v1/job/{run['ID']}")
        self.pause_scheduling(False)
        client = self.cluster.clients[0]
        self.api.run_job(job("late", [task()], Constraints=[
            {"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": client.name}]))
        return str(client.alloc_dir(self.api.wait_running("late", 1)[0]["ID"]))

    def move_servers(self) -> None:
        self.cluster.stop_servers()
        for server in self.cluster.servers:
            server.start_drover()
        self.cluster.wait_for_servers()
        wait_for("three voters", lambda: [True] * 3 == [
            one["Voter"] for one in self.api.get("/v1/operator/raft/configuration")["Servers"]])

    def move_client(self, client: Member) -> None:
        client.stop()
        client.drover("migrate", "node", "-nomad-data-dir", client.data_dir,
                      "-config", client.config, "-config", str(client.drover_config))
        client.start_drover()

    def return_client(self, client: Member, ok: bool = True) -> Any:
        client.stop()
        return self.api.drover("migrate", "back", "-config", client.config, "-config", str(client.drover_config), ok=ok)

    def log_lines(self, alloc_id: str) -> list[int]:
        text = self.api.get(f"/v1/client/fs/logs/{alloc_id}?task=t&type=stdout&origin=start&plain=true")
        return [int(line) for line in text.split(b"\n")[:-1]]

    def assert_undisturbed(self) -> None:
        before = {alloc_id: len(wait_for("the log", lambda: self.log_lines(alloc_id))) for alloc_id in self.allocs}
        for alloc_id, count in before.items():
            wait_for("new log lines", lambda: len(self.log_lines(alloc_id)) > count)
            lines = self.log_lines(alloc_id)
            self.assertEqual(lines, list(range(1, len(lines) + 1)))
            alloc = self.api.get(f"/v1/allocation/{alloc_id}")
            state = alloc["TaskStates"]["t"]
            self.assertEqual((alloc["DesiredStatus"], state["State"], state["Restarts"]), ("run", "running", 0), state)
        self.traffic.wait_for_round()
        self.assertEqual(self.traffic.failures, [])
        self.assertEqual(task_pids(), self.pids)
        self.assertEqual(self.urls(), self.traffic.urls)

    def assert_on_hold(self) -> None:
        for command in ("job stop plain", "job periodic force periodic", "var put new key=value", "system gc",
                        "namespace apply new", "acl token create -type management"):
            self.assertIn("on hold", self.api.cli(*command.split(), ok=False).stderr, command)
        self.assertIn("cluster-on-hold", self.api.cli("health", ok=False).stdout)

    def resume_scheduling(self) -> None:
        before = self.finished_runs()
        self.pause_scheduling(False)
        wait_for("two more periodic runs", lambda: len(self.finished_runs() - before) >= 2)

    def assert_templates_restart_tasks(self) -> None:
        self.traffic.stop()
        self.api.put("/v1/var/nomad/jobs", {"Items": {"text": "changed"}})
        wait_for("one new process per task", lambda: len(pids := task_pids()) == 6 and not pids & self.pids)
        wait_for("the new pages", lambda: all(fetch(url) == [PAGE[0], "changed"] for url in self.traffic.urls))

    def test_move(self) -> None:
        vault_tokens = set(self.vault.token_accessors())
        first, second = self.cluster.clients
        self.import_state()
        late = Path(self.place_late_alloc())
        self.move_servers()
        self.move_client(first)
        self.wait_for_nodes("moved", "waiting")
        self.assertIn("1 of 2 nodes have moved", self.api.cli("migrate", "status").stdout)
        self.assertIn("1 of 2 nodes have not moved", self.api.cli("migrate", "release", ok=False).stderr)
        secret = Path(second.data_dir, "client/secret-id").read_text()
        for route, body in (("return", {"NodeID": first.node_id}), ("release", {"Force": True})):
            self.assertEqual(self.api.status("PUT", f"/v1/operator/migration/{route}", body, token=secret), 403)

        # The next leader has the state and the keys only by replication.
        self.api.kill9()
        wait_for("another leader", lambda: self.cluster.servers[1].get("/v1/var/nomad/jobs"))
        self.api.start_drover()
        self.move_client(second)
        self.wait_for_nodes("moved", "moved")
        self.assert_on_hold()
        for text in JOBS.values():
            self.assertNotIn("+/-", self.api.cli("job", "plan", "-", stdin=text).stdout)

        self.assertTrue(first.find_processes("^/bin/sleep 3600"))
        self.assertIn("-pause-eval-broker=false", self.api.cli("migrate", "release").stdout)
        self.resume_scheduling()
        self.assert_undisturbed()
        wait_for("the late allocation's end", lambda: not late.exists() and not first.find_processes("^/bin/sleep"))
        self.assertEqual(set(self.vault.token_accessors()), vault_tokens)
        self.assertNotIn("cluster-on-hold", self.api.cli("health", ok=False).stdout)

        self.assert_templates_restart_tasks()
        self.cluster.run(service_job("new", "raw_exec", "bridge"))  # Vault accepts an identity that drover signs
        self.api.wait_running("new", 2)
        for name in (*JOBS, "new", "periodic"):
            self.api.delete(f"/v1/job/{name}")
        wait_for("the end of all tasks", lambda: not task_pids() and not self.docker.containers())
        for client in self.cluster.clients:
            wait_for("the end of Nomad's helpers", lambda: not client.find_processes(self.cluster.nomad))
            wait_for("the collection of all allocations", lambda: client.status("PUT", "/v1/client/gc") == 200
                     and not list(Path(client.data_dir, "alloc").glob("*-*")))
        self.assertEqual(self.return_client(first, ok=False).returncode, 1)

    def test_going_back(self) -> None:
        self.import_state()
        self.move_servers()
        for client in self.cluster.clients:
            self.move_client(client)
        self.wait_for_nodes("moved", "moved")
        for client in self.cluster.clients:
            client.put("/v1/client/gc")
        self.assert_undisturbed()
        for alloc_id in self.finished_runs():
            self.assertTrue(self.api.get(f"/v1/client/fs/ls/{alloc_id}"))
        for client in self.cluster.clients:
            self.return_client(client)
        self.wait_for_nodes("waiting", "waiting")
        self.cluster.stop_servers()
        for server in self.cluster.servers:
            server.start_nomad()
        self.cluster.wait_for_servers()
        for client in self.cluster.clients:
            client.start_nomad()
        self.resume_scheduling()
        self.assert_undisturbed()
        self.assert_templates_restart_tasks()


if __name__ == "__main__":
    unittest.main(verbosity=2)
