#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests snapshot restore and recovery from server loss, as described in docs/operating/backup.md and recovery.md. Tasks
must keep running throughout."""
import contextlib
import json
import os
import shutil
import sys
import threading
import unittest
from typing import Any, Iterator

from drover import Agent, job, process_start, task, wait_for
from servers import Server, agree, wait_voters


@contextlib.contextmanager
def cluster() -> Iterator[tuple[list[Server], Agent]]:
    """Yields three servers with a leader, and a client that runs the job "early"."""
    servers = [Server(name) for name in ("a", "b", "c")]
    client = Agent(server=False, servers=[server.rpc_address for server in servers])
    with contextlib.ExitStack() as stack:
        for agent in (*servers, client):
            stack.push(agent)
        for server in servers:
            server.expect(3, servers)
            server.start(ready=False)
        agree(servers)
        wait_voters(servers, 3)
        client.start()
        servers[0].run_job(job("early", [task()]))
        servers[0].wait_running("early", 1)
        yield servers, client


def run_another_job(server: Agent, client: Agent) -> None:
    server.run_job(job("late", [task(args=["3601"])]))
    server.wait_running("late", 1)
    client.wait_processes("sleep 3601", 1)


class Backup(unittest.TestCase):
    def test_restore_after_losing_all_servers(self) -> None:
        with cluster() as (servers, client):
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            leader = agree(servers)
            follower = next(server for server in servers if server is not leader)
            saved = os.path.join(client.dir, "backup.snap")
            said = follower.cli("operator", "snapshot", "save", saved).stdout
            self.assertIn(f"State file written to {saved}", said)
            self.assertIn("root keys", said)
            self.assertEqual(os.stat(saved).st_mode & 0o777, 0o600)
            index = json.loads(client.cli("operator", "snapshot", "inspect", "-json", saved).stdout)["Meta"]["Index"]
            state = json.loads(client.cli("operator", "snapshot", "state", "-filter", 'ID == "early"', saved).stdout)
            self.assertEqual([one["ID"] for one in state["Job"]], ["early"])

            for server in servers:
                server.kill9()
                shutil.rmtree(f"{server.data_dir}/server")
            for server in servers:
                server.start(ready=False)
            leader = agree(servers)
            wait_voters(servers, 3)
            self.assertEqual(leader.get("/v1/jobs"), [])
            wait_for("the client is asked who it is", lambda: "servers do not know this node" in client.log())
            follower = next(server for server in servers if server is not leader)
            with open(saved, "rb") as file:
                whole = file.read()
            damaged = os.path.join(client.dir, "damaged.snap")
            half = len(whole) // 2
            other = whole[:half] + bytes([whole[half] ^ 1]) + whole[half + 1:]
            for bad in (whole[:-100], other, b"no archive", b""):
                with open(damaged, "wb") as file:
                    file.write(bad)
                self.assertEqual(follower.cli("operator", "snapshot", "restore", damaged, ok=False).returncode, 1)
            self.assertEqual(leader.get("/v1/jobs"), [])

            self.assertEqual(follower.cli("operator", "snapshot", "restore", saved).stdout, "Snapshot Restored\n")
            for server in servers:
                wait_for("each server has the state", lambda: server.knows("early"))
            run_another_job(follower, client)
            self.assertEqual(follower.wait_running("early", 1)[0]["ClientStatus"], "running")
            self.assertGreater(follower.get("/v1/job/late")["CreateIndex"], index)
            self.assertEqual(process_start(pid), began)

            for server in servers:  # the restored state must survive a restart
                server.kill9()
                server.start(ready=False)
            agree(servers)
            self.assertEqual({one["ID"] for one in servers[0].get("/v1/jobs")}, {"early", "late"})
            self.assertEqual(process_start(pid), began)

    def test_restore_rolls_back_a_running_server(self) -> None:
        with Agent() as agent:
            agent.run_job(job("early", [task()]))
            agent.wait_running("early", 1)
            pid = agent.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            saved = os.path.join(agent.dir, "backup.snap")
            agent.cli("operator", "snapshot", "save", saved)
            run_another_job(agent, agent)
            # Nothing else writes variables, so only the restore can end this blocking query.
            answers: list[Any] = []
            waits = threading.Thread(target=lambda: answers.append(agent.get("/v1/vars?index=1&wait=60s", timeout=90)))
            waits.start()
            agent.cli("operator", "snapshot", "restore", saved)
            waits.join(30)
            self.assertEqual(answers, [[]])
            wait_for("what the state does not have is ended", lambda: not agent.find_processes("sleep 3601"))
            self.assertEqual([one["ID"] for one in agent.get("/v1/jobs")], ["early"])
            self.assertEqual(process_start(pid), began)
            run_another_job(agent, agent)


class Repair(unittest.TestCase):
    def test_recovery_from_one_surviving_server(self) -> None:
        with cluster() as (servers, client):
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            left, *lost = servers
            wait_for("the survivor has caught up", lambda: left.get("/v1/job/early?stale")["Status"] == "running")
            rows = [line.split() for line in left.cli("operator", "raft", "list-peers").stdout.splitlines()]
            own = next(row[1] for row in rows if row[2] == left.rpc_address)
            for server in lost:
                server.kill9()
                shutil.rmtree(server.data_dir)
            wait_for("there is no leader", lambda: not left.leader())
            rows = [line.split() for line in left.cli("operator", "raft", "list-peers", "-stale").stdout.splitlines()]
            self.assertEqual(len(rows), 4)
            refused = left.cli("operator", "raft", "info", left.data_dir, ok=False)
            self.assertIn("in use by another process", refused.stderr)
            left.stop()
            self.assertIn(own, left.cli("operator", "raft", "info", left.data_dir).stdout)
            self.assertIn('"ID":"early"', left.cli("operator", "raft", "state", left.data_dir).stdout)

            peers = f"{left.data_dir}/server/peers.json"
            with open(peers, "w") as file:
                json.dump([{"id": own, "address": left.rpc_address, "non_voter": False}], file)
            left.start(ready=False)
            agree([left])
            self.assertFalse(os.path.exists(peers))
            self.assertTrue(os.path.exists(peers + ".used"))
            self.assertEqual(left.get("/v1/job/early")["Status"], "running")
            run_another_job(left, client)
            self.assertEqual(process_start(pid), began)

            for server in lost:  # start empty replacements
                server.start(ready=False)
            wait_voters(servers, 3)
            left.cli("operator", "raft", "transfer-leadership", "-peer-address", lost[0].rpc_address)
            self.assertIs(agree(servers), lost[0])
            self.assertTrue(lost[0].knows("late"))
            self.assertEqual(process_start(pid), began)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
