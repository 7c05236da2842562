#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A worker finds its own faults, takes no work that needs what is broken, and follows its machine."""
import contextlib
import hashlib
import os
import signal
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path

from disks_test import Disk
from drover import Agent, event_types, job, task, wait_for
from network import Network, partitioned
from require import require_program
from servers import Server, health

NO_RETRY = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "Requeue": False,
            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}


def problems(server: Agent) -> str:
    return str(server.cli("health", ok=False).stdout)


def statuses(server: Agent, job_id: str) -> list[str]:
    return [alloc["ClientStatus"] for alloc in server.allocs(job_id)]


class NodeConditions(unittest.TestCase):
    def test_a_read_only_disk_costs_no_job(self) -> None:
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a")).start(ready=False)
            worker = stack.push(Agent(server=False, servers=[server.rpc_address]))
            disk = Disk(worker, 1024)
            worker.start()
            ends, starts, beats = (Path(worker.dir, name) for name in ("ends", "starts", "beats"))
            wait = f"until [ -e {ends} ]; do sleep 0.1; done"
            server.run_job(job("first", [task(command="/bin/sh", args=["-c", f"echo >>{starts}; {wait}"])], "batch",
                               **NO_RETRY))
            server.run_job(job("talks", [task(command="/bin/sh", args=[
                "-c", f"{wait}; head -c 8000000 /dev/zero; touch {beats}; sleep 999"])]))
            for name in ("stopped", "stays"):
                server.run_job(job(name, [task(driver="exec")]))
            for name in ("first", "talks", "stopped", "stays"):
                server.wait_running(name, 1)
            os.sync()

            disk.fail()
            server.run_job(job("second", [task(command="/bin/true", args=[])], "batch", **NO_RETRY))
            ends.touch()
            server.wait_status("first", "complete")
            wait_for("a service that is not blocked by its output", beats.exists)
            wait_for("the condition", lambda: "state-unwritable" in problems(server))
            wait_for("no allocation that waits on the node", lambda: "pending" not in statuses(server, "second"))
            self.assertEqual(statuses(server, "talks"), ["running"])
            self.assertEqual(health(worker, "client")[0], 500)
            self.assertIn("cannot write its state", server.cli("node", "status").stderr)
            self.assertRegex(server.cli("slurm", "sinfo", "-R", "-o", "%E %t").stdout, "state-unwritable dr")
            self.assertRegex(worker.cli("doctor", "-config", worker.config, ok=False).stdout,
                             r"error +node +state-unwritable")

            self.assertEqual(server.cli("alloc", "exec", "-job", "stopped", "echo", "inside").stdout, "inside\n")
            server.cli("job", "stop", "-detach", "stopped")
            server.wait_status("stopped", "complete")

            worker.process.send_signal(signal.SIGPWR)
            wait_for("the shutdown", lambda: worker.process.poll() is not None)
            wait_for("an unused disk", lambda: subprocess.call(["umount", "-R", disk.place]) == 0)
            disk.mount()
            worker.start()
            server.wait_status("second", "complete")
            server.wait_running("stays", 1)
            wait_for("no leftovers", lambda: "task-not-removed" not in problems(server))
            self.assertNotIn("state-unwritable", problems(server))
            self.assertEqual((starts.read_text(), statuses(server, "first")), ("\n", ["complete"]))
            self.assertNotIn("Killed", event_types(server.allocs("first")[0]["TaskStates"]["t"]))

    def test_the_reboot_that_repairs_a_disk_costs_no_job(self) -> None:
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a")).start(ready=False)
            worker = stack.push(Agent(server=False, servers=[server.rpc_address]))
            disk = Disk(worker, 1024)
            worker.start()
            ends, starts, boot_id = (Path(worker.dir, name) for name in ("ends", "starts", "boot_id"))
            short = task(command="/bin/sh", args=["-c", f"echo >>{starts}; until [ -e {ends} ]; do sleep 0.1; done"])
            server.run_job(job("run", [task(), short | {"Name": "short"}], "batch", **NO_RETRY | {"Requeue": True}))

            def states() -> list[str]:
                return [state["State"] for alloc in server.allocs("run")
                        for _, state in sorted((alloc["TaskStates"] or {}).items())]
            wait_for("both tasks", lambda: states() == ["running", "running"])
            os.sync()
            disk.fail()
            ends.touch()
            wait_for("the end of one task", lambda: states() == ["dead", "running"])
            worker.process.send_signal(signal.SIGPWR)
            wait_for("the shutdown", lambda: worker.process.poll() is not None)
            wait_for("an unused disk", lambda: subprocess.call(["umount", "-R", disk.place]) == 0)
            disk.mount()
            database, = Path(worker.data_dir).rglob("state.db")
            Path("/run/drover-state", hashlib.sha256(bytes(database)).hexdigest()).unlink()  # as a reboot does
            boot_id.write_text(f"{uuid.uuid4()}\n")
            worker.start(env={"DROVER_BOOT_ID_FILE": str(boot_id)})
            worker.wait_processes(r"sleep 3600", 1)
            wait_for("the interrupted task", lambda: states() == ["dead", "running"])
            self.assertEqual((starts.read_text(), statuses(server, "run")), ("\n", ["running"]))

    def test_a_runtime_that_disappears_costs_no_job(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            runtime, runc = Path(directory, "runc"), require_program("runc")
            runtime.symlink_to(runc)
            with Agent(f'plugin "exec" {{\nconfig {{ runtime = "{runtime}" }}\n}}') as agent:
                runtime.unlink()
                agent.run_job(job("sweep", [task(driver="exec", command="/bin/true", args=[])], "batch", 4, **NO_RETRY))
                wait_for("the condition", lambda: "driver-" in problems(agent))
                runtime.symlink_to(runc)
                wait_for("each index", lambda: statuses(agent, "sweep").count("complete") == 4)

    def test_a_runtime_that_stops_working_costs_no_job(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            runtime, broken = Path(directory, "runc"), Path(directory, "broken")
            runtime.write_text(f'#!/bin/sh\n[ ! -e {broken} ] || [ "$1" = --version ] || exit 1\n'
                               f'exec {require_program("runc")} "$@"\n')
            runtime.chmod(0o755)
            with Agent(f'plugin "exec" {{\nconfig {{ runtime = "{runtime}" }}\n}}') as agent:
                broken.touch()
                agent.run_job(job("sweep", [task(driver="exec", command="/bin/true", args=[])], "batch", 4, **NO_RETRY))
                wait_for("the condition", lambda: "driver-" in problems(agent), 60)
                self.assertIn("has lost a driver; see drover health", agent.cli("node", "status").stderr)
                broken.unlink()
                wait_for("each index", lambda: statuses(agent, "sweep").count("complete") == 4)

    def test_services_follow_a_new_address(self) -> None:
        server_host, worker_host = Network(2).hosts  # neither has a default route
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a", host=server_host)).start(ready=False)
            worker = stack.enter_context(Agent(server=False, servers=[server.rpc_address], host=worker_host))
            port = {"Networks": [{"DynamicPorts": [{"Label": "http"}]}],
                    "Services": [{"Name": "web", "PortLabel": "http", "Provider": "nomad"}]}
            server.run_job(job("web", [task()], **port))

            def addresses() -> list[str]:
                return [one["Address"] for one in server.get("/v1/service/web")]
            self.assertEqual(wait_for("the service", addresses), [worker.ip])
            worker_host.renumber(9)
            wait_for("the condition", lambda: "address-gone" in problems(server), 60)
            wait_for("the new address", lambda: addresses() == ["10.99.0.9"], 180)
            wait_for("the end of the condition", lambda: "address-gone" not in problems(server))

    def test_a_multi_node_run_names_a_closed_port(self) -> None:
        hosts = Network(3).hosts
        with contextlib.ExitStack() as stack:
            server = stack.push(Server("a", host=hosts[0])).start(ready=False)
            for host in hosts[1:]:
                stack.enter_context(Agent(server=False, servers=[server.rpc_address], host=host))

            def submit() -> str:
                return str(server.cli("submit", "-nodes=2", "--", "sleep", "20", timeout=120).stderr)
            self.assertNotIn("Cannot connect", submit())
            stack.enter_context(partitioned({hosts[0], hosts[1]}, {hosts[0], hosts[2]}))
            self.assertRegex(submit(), r"rank 1: Cannot connect to rank 0 at 10\.99\.0\.[23]:\d+: no response")


if __name__ == "__main__":
    unittest.main()
