#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A three-server cluster: discovery, leader election, and failover that does not disturb tasks."""
import base64
import contextlib
import json
import os
import sys
import unittest
from typing import Iterator

from drover import Agent, free_ports, job, process_start, task, wait_for
from servers import Server, agree, wait_voters


@contextlib.contextmanager
def cluster() -> Iterator[tuple[list[Server], Agent]]:
    """Three servers and a client; none is started."""
    servers = [Server(name) for name in ("a", "b", "c")]
    client = Agent(server=False, servers=[server.rpc_address for server in servers])
    with contextlib.ExitStack() as stack:
        for agent in (*servers, client):
            stack.push(agent)
        yield servers, client


def leaked_keys(server: Server) -> list[str]:
    """Returns the files outside the keystore that contain a root key."""
    keystore = f"{server.data_dir}/server/keystore"
    # Wait until both key files have their final names, ending in .json. A follower can use a new key before it has
    # renamed the key's file.
    wait_for("two settled keys", lambda: [name.endswith(".json") for name in os.listdir(keystore)] == [True, True])
    keys = []
    for name in os.listdir(keystore):
        with open(f"{keystore}/{name}") as file:
            keys.append(json.load(file)["Key"].encode())
    assert len(keys) == 2, keys
    found = []
    for folder, _, names in os.walk(server.dir):
        for name in names if folder != keystore else ():
            if not os.path.isfile(f"{folder}/{name}"):
                continue  # the agent's socket
            with open(f"{folder}/{name}", "rb") as data:
                text = data.read()
            found += [f"{folder}/{name}" for key in keys if key in text or base64.b64decode(key) in text]
    return found


class Cluster(unittest.TestCase):
    def test_failover_does_not_disturb_a_task(self) -> None:
        with cluster() as (servers, client):
            for server in servers:
                server.expect(3, servers)
                server.start(ready=False)
            first = agree(servers)
            wait_voters(servers, 3)
            self.assertEqual(len(first.get("/v1/status/peers")), 3)
            client.start()
            follower = next(server for server in servers if server is not first)
            follower.run_job(job("early", [task()]))
            follower.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)

            first = agree(servers)
            first.cli("var", "put", "secret/one", "key=value")
            first.kill9()
            others = [server for server in servers if server is not first]
            second = agree(others, but=first.rpc_address)
            follower = next(server for server in others if server is not second)
            self.assertEqual(follower.get("/v1/job/early")["Status"], "running")
            follower.run_job(job("late", [task(args=["3601"])]))
            follower.wait_running("late", 1)
            self.assertEqual(process_start(pid), began)
            rows = [line.split() for line in follower.cli("server", "members").stdout.splitlines()[1:]]
            self.assertEqual({row[0] for row in rows if row[4] == "true"}, {f"{second.name}.global"})
            # The new leader can decrypt the variable: a root key is stored on a majority of servers before its first
            # use, and a server that lacks it fetches it.
            wait_for("the leader has the key", lambda: follower.get("/v1/var/secret/one")["Items"] == {"key": "value"})
            follower.cli("operator", "root", "keyring", "rotate")
            follower.cli("var", "put", "secret/two", "key=other")
            first.start(ready=False)
            wait_for("the killed server catches up", lambda: first.knows("late"))
            wait_for("and gets the key", lambda: first.get("/v1/var/secret/two?stale")["Items"] == {"key": "other"})
            for server in servers:
                self.assertEqual(leaked_keys(server), [])
            second.kill9()
            agree([first, follower], but=second.rpc_address)
            self.assertEqual(follower.get("/v1/var/secret/two")["Items"], {"key": "other"})

    def test_one_server_grows_to_three(self) -> None:
        with cluster() as (servers, client):
            old, *new = servers
            old.start(ready=False)
            client.start()
            old.run_job(job("early", [task()]))
            client.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            old.stop()
            for server in servers:
                server.expect(3, servers)
                server.start(ready=False)
            wait_voters(servers, 3)
            agree(servers)
            old.kill9()
            agree(new, but=old.rpc_address)
            self.assertEqual(new[0].get("/v1/job/early")["Status"], "running")
            self.assertEqual(process_start(pid), began)
            wait_for("it is found dead", lambda: " failed " in new[0].cli("server", "members").stdout)
            new[0].cli("server", "force-leave", "-prune", "a.global")
            wait_voters(new, 2)

    def test_a_client_finds_its_server_at_another_address(self) -> None:
        server = Server("a")
        moved = free_ports(1)[0]
        client = Agent(server=False, servers=[server.rpc_address, f"127.0.0.1:{moved}"])
        with contextlib.ExitStack() as stack:
            for agent in (server, client):
                stack.push(agent)
                agent.start(ready=agent is client)
            server.run_job(job("early", [task()]))
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)
            server.stop()
            with open(server.config) as file:
                text = file.read()
            with open(server.config, "w") as file:
                file.write(text.replace(f"rpc  = {server.rpc}\n", f"rpc  = {moved}\n"))
            server.start(ready=False)
            wait_for("it is told where the server is now", lambda: f"known_servers = 127.0.0.1:{moved}\n" in client.cli(
                "agent-info").stdout)
            server.run_job(job("late", [task(args=["3601"])]))
            client.wait_processes("sleep 3601", 1)
            self.assertEqual(process_start(pid), began)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
