#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The etcd log engine: server crashes, etcd outages, snapshot restore and migration from Raft."""
import contextlib
import os
import shutil
import subprocess
import sys
import unittest
from typing import Iterator

from drover import Agent, ApiError, job, process_start, task, wait_for
from etcd_server import Etcd as Etcd
from servers import Server, agree, wait_voters


def use_etcd(etcd: Etcd, server: Server) -> None:
    """Configures the server to store its log in etcd, from its next start on."""
    with open(server.config) as file:
        text = file.read()
    with open(server.config, "w") as file:
        file.write(text.replace("bootstrap_expect = 1\n", "bootstrap_expect = 1\n" + etcd.log_block()))


@contextlib.contextmanager
def cluster(members: int = 1) -> Iterator[tuple[Etcd, list[Server], Agent]]:
    """Three servers and a client; none of them is started."""
    servers = [Server(name) for name in ("a", "b", "c")]
    client = Agent(server=False, servers=[server.rpc_address for server in servers])
    with Etcd(members) as etcd, contextlib.ExitStack() as stack:
        for agent in (*servers, client):
            stack.push(agent)
        yield etcd, servers, client


class InEtcd(unittest.TestCase):
    def test_a_task_survives_leader_and_etcd_crashes(self) -> None:
        with cluster() as (etcd, servers, client):
            for server in servers:
                use_etcd(etcd, server)
                server.start(ready=False)
            first = agree(servers)
            wait_voters(servers, 3)
            client.start()
            follower = next(server for server in servers if server is not first)
            follower.run_job(job("early", [task()]))
            follower.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)

            first.kill9()
            others = [server for server in servers if server is not first]
            second = agree(others, but=first.rpc_address)
            follower = next(server for server in others if server is not second)
            self.assertEqual(follower.get("/v1/job/early")["Status"], "running")
            follower.run_job(job("late", [task(args=["3601"])]))
            follower.wait_running("late", 1)

            etcd.kill9()
            wait_for("nobody leads", lambda: not second.leader())
            self.assertTrue(follower.knows("late"))
            with self.assertRaises(ApiError) as refused:
                follower.run_job(job("refused", [task()]))
            self.assertIn("No cluster leader", refused.exception.body)
            etcd.start()
            agree(others)
            self.assertEqual({one["ID"] for one in follower.get("/v1/jobs")}, {"early", "late"})

            first.start(ready=False)
            wait_for("the killed server catches up", lambda: first.knows("late"))
            agree(servers)
            self.assertEqual(process_start(pid), began)

    def test_each_member_of_etcd_is_killed_in_turn(self) -> None:
        with cluster(members=3) as (etcd, servers, _):
            for server in servers:
                use_etcd(etcd, server)
                server.start(ready=False)
            wait_voters(servers, 3)
            # Kill each etcd member in turn, which includes etcd's leader and every member that a server is connected
            # to.
            for member in range(3):
                etcd.kill9(member)
                name = f"without-{member}"
                wait_for("a write is done", lambda: agree(servers).run_job(job(name, [task()])))
                for server in servers:
                    wait_for("each server has it", lambda: server.knows(name))
                etcd.start(member)
                wait_for("the member is back", lambda: subprocess.run(
                    ["etcdctl", f"--endpoints={etcd.endpoints[member]}", "endpoint", "health"], check=False,
                    env=dict(os.environ, ETCDCTL_API="3"), capture_output=True).returncode == 0)

    def test_snapshot_restore(self) -> None:
        with cluster() as (etcd, servers, client):
            for server in servers:
                use_etcd(etcd, server)
                server.start(ready=False)
            agree(servers)
            client.start()
            client.run_job(job("early", [task()]))
            client.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            saved = f"{client.dir}/backup.snap"
            client.cli("operator", "snapshot", "save", saved)

            client.run_job(job("late", [task(args=["3601"])]))
            client.wait_processes("sleep 3601", 1)
            client.cli("operator", "snapshot", "restore", saved)
            wait_for("what the state does not have is ended", lambda: not client.find_processes("sleep 3601"))
            for server in servers:
                wait_for("each server goes back", lambda: server.knows("early") and not server.knows("late"))

            etcd.kill9()  # lose all data
            shutil.rmtree(f"{etcd.dir}/data0")
            for server in servers:
                server.kill9()
                shutil.rmtree(server.data_dir)
            etcd.start()
            for server in servers:
                server.start(ready=False)
            follower = next(server for server in servers if server is not agree(servers))
            self.assertEqual(follower.get("/v1/jobs"), [])
            follower.cli("operator", "snapshot", "restore", saved)
            follower.run_job(job("late", [task(args=["3601"])]))
            client.wait_processes("sleep 3601", 1)
            for server in servers:  # the restored state must survive a restart
                server.kill9()
            for server in servers:
                server.start(ready=False)
            agree(servers)
            self.assertEqual({one["ID"] for one in follower.get("/v1/jobs")}, {"early", "late"})
            self.assertEqual(process_start(pid), began)

    def test_the_log_of_a_server_moves_to_etcd(self) -> None:
        with cluster() as (etcd, servers, client):
            old, *new = servers
            old.start(ready=False)
            client.start()
            old.run_job(job("early", [task()]))
            client.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            old.stop()
            for server in servers:
                use_etcd(etcd, server)
                server.start(ready=False)
                agree([old])
            agree(servers)
            self.assertTrue(new[0].knows("early"))
            old.kill9()
            agree(new, but=old.rpc_address)
            self.assertEqual(new[0].get("/v1/job/early")["Status"], "running")
            self.assertEqual(process_start(pid), began)

            # Switching the server back to the Raft engine must fail, since its local Raft log lacks the writes made in
            # etcd.
            with open(old.config) as file:
                text = file.read()
            with open(old.config, "w") as file:
                file.write(text.replace('engine = "etcd"', 'engine = "raft"').replace("endpoints", "# "))
            old.start(ready=False)
            self.assertNotEqual(old.process.wait(60), 0)
            self.assertIn("is in etcd", old.log())

    def test_password_authentication(self) -> None:
        with cluster() as (etcd, servers, _):
            for command in ("user add root:top", "user grant-role root root", "user add drover:s3cret", "role add log",
                            "role grant-permission log --prefix=true readwrite /drover/", "user grant-role drover log"):
                etcd.control(*command.split())
            for server, password in zip(servers, ("s3cret", "s3cret", "wrong")):
                use_etcd(etcd, server)
                with open(server.config, "a") as file:
                    file.write(f'server {{ log {{ username = "drover", password = "{password}" }} }}\n')
            first, second, refused = servers

            def replicates(name: str) -> None:
                wait_for("a write", lambda: first.run_job(job(name, [task()])))
                wait_for("both servers have it", lambda: first.knows(name) and second.knows(name))

            agree([first.start(ready=False)])
            etcd.control("auth", "enable")  # while a server runs
            agree([first, second.start(ready=False)])
            replicates("enabled")
            etcd.control("--user=root:top", "user", "passwd", "drover", "--interactive=false", stdin="s3cret\n")
            replicates("tokens-revoked")

            self.assertEqual(wait_for("the agent exits", refused.start(ready=False).process.poll), 1)
            self.assertRegex(refused.log(), 'log in as "drover".*authentication failed')
            self.assertNotIn("s3cret", first.log() + str(first.get("/v1/agent/self")))


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
