# SPDX-License-Identifier: Apache-2.0
"""A replacement allocation on another node waits for the previous allocation, and receives its ephemeral disk."""
import signal
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for

HOUR = 3600 * 10**9
MIGRATING = {"SizeMB": 110, "Sticky": True, "Migrate": True}
CLIENT = """
name = "%s"
leave_on_terminate = true
client {
  max_kill_timeout = "1h"
  gc_max_allocs    = 1
  gc_interval      = "200ms"
  drain_on_shutdown {}
}
"""
# The task appends its job version to a file on its ephemeral disk and to a journal that all allocations share. After
# SIGINT or SIGTERM, it keeps running until the file $GATE exists.
SCRIPT = """
trap 'until [ -e $GATE ]; do sleep 0.1; done; echo stop $VERSION >> $JOURNAL; exit' INT TERM
cd $NOMAD_ALLOC_DIR/data
echo $VERSION >> versions
[ -e link ] || ln versions link
echo start $VERSION >> $JOURNAL
until [ -e ../crash ]; do sleep 0.1; done
exit 1
"""


class Handover(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Agent(client=False, extra='server { heartbeat_grace = "1h" }')
        self.nodes = {name: Agent(CLIENT % name, server=False, servers=[f"127.0.0.1:{self.server.rpc}"])
                      for name in "ab"}
        for agent in (self.server, *self.nodes.values()):
            self.addCleanup(agent.destroy)
            agent.start(ready=False)
        wait_for("both nodes", lambda: [(node["Status"], Agent.driver_healthy(node, "raw_exec"))
                                        for node in self.server.get("/v1/nodes")] == [("ready", True)] * 2)
        self.gate, self.journal = Path(self.server.dir, "gate"), Path(self.server.dir, "journal")
        self.known: set[str] = set()

    def submit(self, version: int, nodes: str, **group: Any) -> Any:
        env = {"VERSION": str(version), "GATE": str(self.gate), "JOURNAL": str(self.journal)}
        on_nodes = {"LTarget": "${node.unique.name}", "Operand": "regexp", "RTarget": nodes}
        writer = task(command="/bin/sh", args=("-c", SCRIPT), Env=env, KillTimeout=HOUR // 6)
        self.server.run_job(job("db", [writer], Constraints=[on_nodes], **{"Update": {"MaxParallel": 0}, **group}))
        return self.next_alloc()

    def next_alloc(self) -> Any:
        [alloc] = wait_for("a new allocation",
                           lambda: [one for one in self.server.allocs("db") if one["ID"] not in self.known])
        self.known.add(alloc["ID"])
        return alloc

    def wait_event(self, alloc: Any, text: str) -> None:
        """Waits for a task event that contains `text`, and fails if the task starts without such an event."""
        def events() -> str:
            states = self.server.get(f"/v1/allocation/{alloc['ID']}").get("TaskStates") or {}
            found = "; ".join(event["DisplayMessage"] for state in states.values() for event in state["Events"])
            return found if text in found or "Task started" in found else ""
        self.assertIn(text, wait_for(text, events))

    def wait_journal(self, *lines: str) -> None:
        wait_for(str(lines), lambda: self.journal.read_text().count("\n") >= len(lines))
        self.assertEqual(tuple(self.journal.read_text().splitlines()), lines)

    def shared_dir(self, alloc: Any) -> Path:
        return Path(self.nodes[alloc["NodeName"]].alloc_dir(alloc["ID"]), "alloc")

    def assert_versions(self, alloc: Any, expected: str) -> None:
        for name in ("versions", "link"):
            self.assertEqual((self.shared_dir(alloc) / "data" / name).read_text(), expected, name)

    def test_a_replacement_waits_along_a_chain_and_across_restarts(self) -> None:
        first = self.submit(0, "a")
        self.wait_journal("start 0")
        waiting = f"Waiting for allocation {first['ID'][:8]}"
        skipped = self.submit(1, "b")
        self.wait_event(skipped, waiting)
        last = self.submit(2, "b")
        self.assertEqual(self.server.wait_status("db", "complete")[0]["ID"], skipped["ID"])
        self.wait_event(last, waiting)

        self.server.put("/v1/system/gc")
        self.server.kill9()
        self.nodes["b"].kill9()
        self.nodes["b"].start(ready=False)
        wait_for("the restored allocation", lambda: "restored allocations" in self.nodes["b"].log())
        self.server.start(ready=False)
        on_b = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "b"}]
        wait_for("the server", lambda: self.server.run_job(job("later", [task()], Constraints=on_b)))
        self.server.wait_running("later", 1)
        self.gate.touch()
        self.wait_journal("start 0", "stop 0", "start 2")

    def test_a_disk_migrates_past_a_skipped_version_and_a_killed_agent(self) -> None:
        receiver = self.nodes["b"]
        receiver.kill9()
        receiver.start(env={"DROVER_FAILPOINT": "disk_received"})
        first = self.submit(0, "a", EphemeralDisk=MIGRATING)
        self.wait_journal("start 0")
        self.submit(1, "a", EphemeralDisk=MIGRATING)
        last = self.submit(2, "b", EphemeralDisk=MIGRATING)
        # Run another job on node a as a barrier. Once it runs, the node has also learned that version 1 must not start.
        on_a = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "a"}]
        self.server.run_job(job("later", [task()], Constraints=on_a))
        self.server.wait_running("later", 1)
        self.gate.touch()
        wait_for("the failpoint", lambda: receiver.process.poll() is not None or "2" in self.journal.read_text())
        self.assertEqual(receiver.process.poll(), -signal.SIGKILL)
        self.nodes["a"].kill9()
        receiver.start(ready=False)
        self.wait_journal("start 0", "stop 0", "start 2")
        self.assert_versions(last, "0\n2\n")
        self.wait_event(last, f"Migrated the disk of allocation {first['ID'][:8]}")

    def test_metrics_count_waiting_allocations_and_tasks(self) -> None:
        source, receiver = self.nodes["a"], self.nodes["b"]

        def wait_gauges(blocked: int, migrating: int, pending: int, running: int, dead: int) -> None:
            expected = {"allocations.blocked": blocked, "allocations.migrating": migrating,
                        "tasks.pending": pending, "tasks.running": running, "tasks.dead": dead}
            wait_for(str(expected), lambda: expected.items() <= {
                gauge["Name"].removeprefix("nomad.client."): gauge["Value"]
                for gauge in receiver.get("/v1/metrics")["Gauges"]}.items())

        self.submit(0, "a", EphemeralDisk=MIGRATING)
        self.wait_journal("start 0")
        self.submit(1, "b", EphemeralDisk=MIGRATING)
        wait_gauges(blocked=1, migrating=0, pending=1, running=0, dead=0)
        receiver.process.send_signal(signal.SIGSTOP)
        self.gate.touch()
        self.server.wait_status("db", "complete")
        source.process.send_signal(signal.SIGSTOP)
        receiver.process.send_signal(signal.SIGCONT)
        wait_gauges(blocked=0, migrating=1, pending=1, running=0, dead=0)
        source.process.send_signal(signal.SIGCONT)
        self.wait_journal("start 0", "stop 0", "start 1")
        self.gate.unlink()
        self.submit(2, "b", EphemeralDisk={**MIGRATING, "SizeMB": 120})
        wait_gauges(blocked=1, migrating=0, pending=1, running=1, dead=0)
        self.gate.touch()
        wait_gauges(blocked=0, migrating=0, pending=0, running=1, dead=1)

    def test_a_leaving_agent_stays_until_its_disk_is_fetched(self) -> None:
        self.gate.touch()
        first = self.submit(0, "a|b", EphemeralDisk=MIGRATING)
        self.wait_journal("start 0")
        leaving = self.nodes.pop(first["NodeName"])
        [receiver] = self.nodes.values()
        receiver.process.send_signal(signal.SIGSTOP)
        leaving.process.send_signal(signal.SIGTERM)
        second = self.next_alloc()
        wait_for("the drain's end", lambda: "fetch this node's disks" in leaving.log()
                 or leaving.process.poll() is not None)
        self.assertIsNone(leaving.process.poll())
        receiver.process.send_signal(signal.SIGCONT)
        self.wait_journal("start 0", "stop 0", "start 0")
        self.assert_versions(second, "0\n0\n")
        wait_for("the agent's exit", lambda: leaving.process.poll() is not None)

    def test_garbage_collection_spares_a_disk_until_it_is_handed_over(self) -> None:
        first = self.submit(0, "a", EphemeralDisk=MIGRATING, RestartPolicy={"Attempts": 0, "Mode": "fail"},
                            ReschedulePolicy={"Unlimited": True, "Delay": HOUR, "DelayFunction": "constant"})
        self.wait_journal("start 0")
        (self.shared_dir(first) / "crash").touch()
        self.server.wait_status("db", "failed")
        self.nodes["a"].kill9()
        self.nodes["a"].start()
        self.server.run_job(job("short", [task(args=("0",))], kind="sysbatch"))
        [short] = (one for one in self.server.wait_status("short", "complete", 2) if one["NodeName"] == "a")
        wait_for("a collection", lambda: not all(self.shared_dir(one).exists() for one in (first, short)))
        self.server.cli("job", "eval", "-force-reschedule", "-detach", "db")
        second = self.next_alloc()
        self.wait_journal("start 0", "start 0")
        self.assert_versions(second, "0\n0\n")
        wait_for("the collection of the failed allocation", lambda: not self.shared_dir(first).exists())

    def test_events_and_a_warning_announce_empty_disks(self) -> None:
        self.gate.touch()
        sticky = {"SizeMB": 110, "Sticky": True}
        self.wait_event(self.submit(0, "a", EphemeralDisk=sticky), "empty disk: there is no previous allocation")
        self.wait_journal("start 0")
        self.wait_event(self.submit(1, "b", EphemeralDisk=sticky), "ephemeral_disk.migrate is not set")
        self.wait_event(self.submit(2, "b", EphemeralDisk=sticky, Update={"Canary": 1}), "empty disk: this is a canary")
        again = self.server.put("/v1/jobs", {"Job": self.server.get("/v1/job/db")})
        self.assertIn("has canaries and a sticky ephemeral_disk", again["Warnings"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
