# SPDX-License-Identifier: Apache-2.0
"""Refusals, interruptions and the way back of `migrate node`: no task is lost, and none runs twice."""
import contextlib
import fcntl
import itertools
import os
import shutil
import struct
import unittest
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from moving_node import BRIDGE, MovingNode, script
from dockerd import IMAGE, Dockerd, missing
from drover import job, stat_fields, wait_for
from nomad_cluster import NomadCluster
from require import require

DOCKER = 'plugin "docker" {\nconfig {\nendpoint = "unix://%s"\ngc { image = false }\n}\n}'


def pids_of(name: str) -> set[int]:
    parents = {}
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f": task-{name};".encode() in (path / "cmdline").read_bytes() and (fields := stat_fields(path.name)):
                parents[int(path.name)] = int(fields[1])
    return {pid for pid, parent in parents.items() if parent not in parents}


def damaged_copies(db: bytes) -> Iterator[tuple[str, bytes]]:
    """Yields the expected error and the content of a state.db."""
    def patch(offset: int, new: bytes, data: bytes = db) -> bytes:
        return data[:offset] + new + data[offset + len(new):]
    size, = struct.unpack_from("=I", db, 24)
    newest = max(0, size, key=lambda page: struct.unpack_from("=Q", db, page + 64))
    root, = struct.unpack_from("=Q", db, newest + 32)
    yield "not a bbolt database", b""
    yield "truncated: found 3 pages", db[:3 * size]
    yield "checksum", patch(size + 56, b"\xff\xff", patch(56, b"\xff\xff"))
    yield 'schema version "4", expected "3"', db.replace(b"version3", b"version4")
    yield 'unknown record "other_state"', db.replace(b"local_state", b"other_state")
    yield "used twice", patch(root * size, struct.pack("=QHHIIIQ", root, 1, 1, 0, 0, 0, root))
    yield "but there are only", patch(root * size, struct.pack("=QHHIIIQ", root, 1, 1, 0, 0, 0, 2**63))
    yield "the data ends at", patch(root * size + 20, b"\xff" * 12)


def with_torn_header(db: bytes) -> bytes:
    """Destroys the first header page, and leaves the latest transaction in the second. The earlier transaction may be
    unreadable, because an unfinished one reuses its pages."""
    page_size, = struct.unpack_from("<I", db, 24)
    latest = max((0, page_size), key=lambda page: struct.unpack_from("<Q", db, page + 64))
    return bytes(page_size) + db[page_size:page_size + 16] + db[latest + 16:latest + 128] + db[page_size + 128:]


class NodeSafety(MovingNode):
    def assert_agent_refuses(self, message: str) -> None:
        done = self.node.drover("agent", "-config", self.node.config, "-config", str(self.node.drover_config), ok=False)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout + done.stderr, message)

    def is_killed_at(self, step: int, *command: str) -> bool:
        with mock.patch.dict(self.api.env, DROVER_FAILPOINT=f"migrate_step:{step}"):
            done = self.migrate(*command, ok=False)
        self.assertIn(done.returncode, (0, -9), done)
        return bool(done.returncode)

    def test_refusals_change_nothing(self) -> None:
        self.use(NomadCluster())
        self.api.run_job(job("web", [script("web")], Networks=BRIDGE))
        self.wait_starts("web", 1)
        self.assertIn("can move (allocations: 1, running tasks: 1)", self.migrate("node", "-dry-run").stdout)
        self.assert_refused("Nomad agent is still running", "node")
        blocked = [{"EmbeddedTmpl": '{{ nomadVar "nomad/jobs/missing" }}', "DestPath": "local/file"}]
        self.api.run_job(job("starting", [script("starting", Templates=blocked)]))
        self.api.run_job(job("stopping", [script("stopping", "trap '' INT TERM", KillTimeout=30 * 10**9)]))
        self.wait_starts("stopping", 1)
        self.api.delete("/v1/job/stopping")
        wait_for("the stop", lambda: "Killing" in str(self.api.allocs("stopping")))
        wait_for("the template", lambda: "Missing" in str(self.api.allocs("starting")))
        self.node.kill9()
        for name in ("starting", "stopping"):
            self.assert_refused(f'(?s)job "{name}": task "{name}": it is {name}.*drain the node', "node")
        Path(f"/var/lib/cni/results/nomad-{self.alloc_id('web')}-eth0").write_text("{")
        self.assert_refused("CNI result.*expected JSON", "node")
        self.assert_refused("belongs to Nomad", "node", "-data-dir", self.node.data_dir)
        self.assert_refused("not written by", "back", "-data-dir", self.node.data_dir)
        self.assertFalse(self.nomad_db.with_name("lock").exists())
        self.assert_refused("has no client/state.db", "node", "-nomad-data-dir", self.api.data_dir)
        elsewhere = self.node.job_file(f'client {{ alloc_dir = "{self.node.dir}/other" }}', "other.hcl")
        self.assert_refused(f'alloc_dir = "{self.node.data_dir}/alloc"', "node", "-config", elsewhere)

        db = self.nomad_db.read_bytes()
        os.utime(self.nomad_db, (1, 1))
        self.assert_refused("machine has restarted", "node")
        for message, content in damaged_copies(db):
            self.nomad_db.write_bytes(content)
            self.assert_refused(f"(?s)state.db: .*{message}.*drain the node", "node")
        self.nomad_db.write_bytes(with_torn_header(db))
        self.assert_refused("CNI result", "node")
        self.assertFalse(Path(self.node.drover_dir).exists())

        self.state.mkdir(parents=True)
        (self.state / "client-id").touch()
        self.assert_refused("is in use", "node")
        self.assertEqual(os.listdir(self.state), ["client-id"])

    def test_wrong_servers_and_a_stray_nomad_cost_no_task(self) -> None:
        self.use(NomadCluster())
        self.api.run_job(job("web", [script("web")]))
        self.wait_starts("web", 1)
        pids, snapshot = pids_of("web"), self.cluster.snapshot()
        self.cluster.stop_servers()
        self.node.stop()
        self.migrate("node")
        self.node.start_nomad()
        wait_for("Nomad", lambda: self.node.request("POST", "/v1/client/metadata", {"Meta": {"stray": "yes"}}))
        self.assert_agent_refuses("Nomad agent is still running")
        self.node.stop()
        self.assert_agent_refuses("Nomad has run on this node")
        self.assert_refused("Nomad has run on this node", "node")
        self.assert_refused("cannot confirm that the cluster is on hold", "back")
        self.migrate("back", "-offline")
        self.migrate("node")

        self.api.start_drover()  # without the import
        self.cluster.wait_for_servers()
        self.node.start_drover()
        wait_for("the refusal", lambda: "have not imported" in self.node.log())
        self.node.stop()
        self.api.stop()
        shutil.rmtree(self.api.drover_dir)
        self.api.drover("migrate", "state", "-snapshot", snapshot, "-data-dir", self.api.drover_dir)
        self.api.start_drover()
        self.cluster.wait_for_servers()
        self.start_drover()
        self.node.stop()
        self.api.cli("migrate", "release", "-force")
        self.assert_refused("not on hold", "back")
        self.node.start_drover()
        wait_for("the end of the hold", lambda: not (self.state / "migration-hold").exists())
        self.node.stop()
        self.assert_refused("has been released", "back", "-offline", "-force")
        self.assertEqual(pids_of("web"), pids)

    def test_batch_task_finishes_after_the_agent_stops(self) -> None:
        self.use(NomadCluster(drivers="raw_exec"))
        for name in ("adopted", "own"):
            self.api.run_job(job(name, [script(name)], kind="batch"))
            self.wait_starts(name, 1)
        self.move_server()
        self.node.stop()
        self.migrate("node")
        self.start_drover()
        self.restart("own")
        self.node.stop()
        self.path("own", "local/exit").touch()
        wait_for("the task's exit", lambda: not pids_of("own"))
        self.assert_refused('run them again:\n  task "own".*\nNothing was changed', "back")
        self.migrate("back", "-force")

    def test_poststart_task_finishes_after_the_agent_stops(self) -> None:
        self.use(NomadCluster(drivers="raw_exec"))
        self.api.run_job(job("once", [script("main"), script("once", Lifecycle={"Hook": "poststart"}),
                                      script("sidecar", Lifecycle={"Hook": "prestart", "Sidecar": True})]))
        self.wait_starts("once", 1)
        wait_for("Nomad's records", lambda: "running tasks: 3" in self.migrate("node", "-dry-run", ok=False).stdout)
        self.move_server()
        self.node.stop()
        self.migrate("node")
        self.start_drover()
        self.node.put(f"/v1/client/allocation/{self.alloc_id('once')}/restart", {"AllTasks": True})
        self.wait_starts("once", 2)
        self.node.stop()
        self.path("once", "local/exit").touch()
        wait_for("the task's exit", lambda: not pids_of("once"))
        self.assert_refused('run them again:\n  task "once".*\nNothing was changed', "back")
        self.migrate("back", "-force")

    def test_killed_commands_go_there_and_back(self) -> None:
        require(not missing(), str(missing()))
        docker = self.enterContext(Dockerd())
        self.use(NomadCluster(drivers="raw_exec,exec,docker", config=DOCKER % docker.socket))
        container = script("container", driver="docker")
        container["Config"] |= {"image": IMAGE, "network_mode": "none"}
        self.api.run_job(job("container", [container]))
        restarted = ("plain", "isolated", "container")
        for name, driver in (("watched", "exec"), ("plain", "raw_exec"), ("isolated", "exec")):
            self.api.run_job(job(name, [script(name, driver=driver)], Networks=BRIDGE))
        self.api.run_job(job("batch", [script("batch")], kind="batch"))
        for name in ("watched", "batch", *restarted):
            self.wait_starts(name, 1)
        watched = pids_of("watched")
        self.node.stop()
        self.api.run_job(job("late", [script("late", driver="exec")], Networks=BRIDGE))  # only the servers know it
        self.alloc_id("late")
        self.move_server()
        nomad_files = {path: path.read_bytes() for path in self.nomad_db.parent.iterdir() if path.is_file()}
        for step in range(1, 7):
            self.assertTrue(self.is_killed_at(step, "node"))
            self.assert_agent_refuses("migrate node` has not finished")
        self.assertIn("has moved (allocations: 5, running tasks: 5)", self.migrate("node").stdout)
        self.start_drover()
        with self.nomad_db.open() as file, self.assertRaises(BlockingIOError):  # Nomad needs this lock to start
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        for name in restarted:
            self.restart(name)
        self.wait_starts("late", 1)
        self.assertIn("already moved", self.migrate("node").stdout)
        self.path("batch", "local/exit").touch()
        self.api.wait_status("batch", "complete")
        self.assert_refused("stop the drover agent first", "back")

        self.node.stop()
        self.assert_refused('Nomad would run them again:\n  task "batch"', "back")
        self.assertTrue(self.is_killed_at(1, "back", "-force"))
        self.assert_refused("migrate back` has not finished", "node")
        for step in itertools.count(1):
            self.assert_agent_refuses("migrate back` has not finished|went back to Nomad")
            if not self.is_killed_at(step, "back"):
                break
        self.assertEqual(self.node_status(), "waiting")
        self.assertEqual([pids_of(name) for name in ("watched", *restarted)], [watched, set(), set(), set()])
        self.assertEqual(self.node.find_processes("drover-(driver|device|logd|shim)"), [])
        self.assertEqual(pids_of("late"), set())
        leases = "".join(path.read_text() for path in Path("/run/cni/nomad").iterdir())
        self.assertEqual([self.alloc_id(name) in leases for name in ("plain", "late")], [True, False])
        self.assertEqual(self.node.cgroups(), [])
        self.assertEqual(sorted(os.listdir(self.state)), ["lock", "migration.json"])
        self.assertEqual({path: path.read_bytes() for path in nomad_files}, nomad_files)

        self.api.stop()
        self.api.start_nomad()
        self.cluster.wait_for_servers()
        self.api.delete("/v1/job/batch")
        wait_for("the stop", lambda: self.api.allocs("batch")[0]["DesiredStatus"] == "stop")
        self.node.start_nomad()
        for name in restarted:
            self.wait_starts(name, 3)
        self.wait_starts("late", 2)
        self.api.wait_status("batch", "complete")
        self.assertEqual((self.starts("batch"), pids_of("watched")), (1, watched))

        wait_for("Nomad's records", lambda: self.migrate("node", "-dry-run", ok=False).returncode == 0)
        shutil.rmtree(self.api.drover_dir)
        self.move_server()
        self.node.stop()
        self.migrate("node")
        self.start_drover()
        self.restart("isolated")
        self.assertEqual((len(pids_of("isolated")), self.starts("plain"), pids_of("watched")), (1, 3, watched))


if __name__ == "__main__":
    unittest.main(verbosity=2)
