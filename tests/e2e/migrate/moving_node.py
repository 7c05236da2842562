# SPDX-License-Identifier: Apache-2.0
"""A base class for tests of `migrate node` and `migrate back`, with one real Nomad server and one client."""
import unittest
from pathlib import Path
from typing import Any

from drover import task, wait_for
from nomad_cluster import NomadCluster

BRIDGE = [{"Mode": "bridge", "DynamicPorts": [{"Label": "www"}]}]


def script(name: str, text: str = ":", driver: str = "raw_exec", **more: Any) -> Any:
    """Returns a task that runs `text`, and then waits until its local directory has the file `exit`."""
    body = (f": task-{name}; trap exit TERM INT; cd $NOMAD_TASK_DIR; {text}; echo started >> starts; "
            "until [ -e exit ]; do /bin/busybox usleep 200000; done")
    return task(name, driver, "/bin/busybox", ["sh", "-c", body], **{"Resources": {"CPU": 2, "MemoryMB": 64}, **more})


class MovingNode(unittest.TestCase):
    def use(self, cluster: NomadCluster) -> None:
        self.cluster = self.enterContext(cluster)
        self.addCleanup(cluster.print_logs)
        self.api, self.node = cluster.api, cluster.clients[0]
        self.state = Path(self.node.drover_dir, "client")
        self.nomad_db = Path(self.node.data_dir, "client/state.db")

    def migrate(self, command: str, *args: str, **options: Any) -> Any:
        source = ["-nomad-data-dir", self.node.data_dir] if command == "node" else []
        return self.api.drover("migrate", command, "-config", self.node.config, "-config",
                               str(self.node.drover_config), *source, *args, **options)

    def assert_refused(self, message: str, command: str, *args: str) -> None:
        done = self.migrate(command, *args, ok=False)
        self.assertEqual(done.returncode, 1, done)
        self.assertRegex(done.stderr, message)
        self.assertNotIn(self.nomad_db.with_name("secret-id").read_text(), done.stdout + done.stderr)

    def move_server(self) -> None:
        self.api.drover("migrate", "state", "-snapshot", self.cluster.snapshot(), "-data-dir", self.api.drover_dir)
        self.cluster.stop_servers()
        self.api.start_drover()
        self.cluster.wait_for_servers()

    def start_drover(self) -> None:
        self.node.start_drover()
        wait_for("the moved node", lambda: self.node_status() == "moved")

    def node_status(self) -> str:
        return str(self.api.get("/v1/operator/migration")["Nodes"][0]["Status"])

    def alloc_id(self, job_id: str) -> str:
        return str(wait_for(f"an allocation of {job_id}", lambda: self.api.allocs(job_id))[0]["ID"])

    def path(self, job_id: str, inside: str = "") -> Path:
        """Returns a path in the directory of the task that has the job's name."""
        return Path(self.node.alloc_dir(self.alloc_id(job_id)), job_id, inside)

    def starts(self, job_id: str) -> int:
        return len(self.path(job_id, "local/starts").read_text().split())

    def wait_starts(self, job_id: str, count: int) -> None:
        try:
            wait_for(f"start {count} of {job_id}", lambda: self.starts(job_id) == count)
        except AssertionError as failure:
            failure.add_note(str([event["DisplayMessage"] for alloc in self.api.allocs(job_id)
                                  for state in alloc["TaskStates"].values() for event in state["Events"]]))
            raise
        self.api.wait_running(job_id, 1)

    def restart(self, job_id: str) -> None:
        before = self.starts(job_id)
        self.node.put(f"/v1/client/allocation/{self.alloc_id(job_id)}/restart", {"TaskName": job_id})
        self.wait_starts(job_id, before + 1)
