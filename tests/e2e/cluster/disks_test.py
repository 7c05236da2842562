#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A server reports a failed disk, a full disk or data in a newer format, and the other servers keep working."""
import contextlib
import os
import shutil
import sqlite3
import subprocess
import sys
import unittest
from typing import Iterator

from drover import Agent, job, task, wait_for
from servers import Server, agree, health, wait_voters


class Disk:
    """A separate ext4 file system for an agent's data directory."""

    def __init__(self, server: Agent, megabytes: int = 64) -> None:
        self.place, self.image = server.data_dir, f"{server.dir}/disk"
        os.mkdir(self.place)
        with open(self.image, "wb") as file:
            file.truncate(megabytes << 20)
        subprocess.run(["mkfs.ext4", "-q", self.image], check=True)
        self.mount()

    def mount(self) -> None:
        subprocess.run(["mount", "-o", "loop,errors=remount-ro", self.image, self.place], check=True)

    def fail(self) -> None:
        """Aborts the file system, so that all writes fail as after a fatal I/O error."""
        subprocess.run(["mount", "-o", "remount,abort", self.place], check=True)

    def replace(self) -> None:
        subprocess.run(["umount", self.place], check=True)
        self.mount()


@contextlib.contextmanager
def cluster() -> Iterator[list[Server]]:
    servers = [Server(name) for name in ("a", "b", "c")]
    with contextlib.ExitStack() as stack:
        for server in servers:
            stack.push(server)
            server.expect(3, servers)
        yield servers


def works(servers: list[Server], name: str) -> None:
    """Registers a job and waits until it is replicated to all servers."""
    wait_for("a job is taken", lambda: servers[0].run_job(job(name, [task()])))
    for server in servers:
        wait_for("each server has it", lambda: server.knows(name))


class Disks(unittest.TestCase):
    def test_the_disk_of_the_leader_fails(self) -> None:
        with cluster() as servers:
            disks = {server: Disk(server) for server in servers}
            for server in servers:
                server.start(ready=False)
            wait_voters(servers, 3)
            works(servers, "before")
            leader = agree(servers)
            others = [server for server in servers if server is not leader]
            disks[leader].fail()
            works(others, "meanwhile")
            agree(others, but=leader.rpc_address)
            wait_for("it says so", lambda: "this server is out of service until it is restarted" in leader.log())
            self.assertIn(leader.data_dir, leader.log())
            wait_for("its health check gives the reason", lambda: "log failed" in health(leader, "server")[1])
            self.assertEqual(leader.get("/v1/job/before?stale")["ID"], "before")
            leader.stop()
            leader.start(ready=False)  # fails while the disk is broken
            self.assertEqual(leader.process.wait(60), 1)
            disks[leader].replace()
            leader.start(ready=False)
            works(servers, "after")

    def test_a_disk_is_full_from_the_start(self) -> None:
        with cluster() as servers:
            full, *others = servers
            disk = Disk(full, 16)
            with contextlib.suppress(OSError), open(f"{disk.place}/ballast", "wb", buffering=0) as file:
                while True:
                    file.write(bytes(4096))
            full.start(ready=False)
            self.assertEqual(full.process.wait(60), 1)
            self.assertRegex(full.log(), f"{full.data_dir}.*(No space left|disk is full)")
            os.unlink(f"{disk.place}/ballast")
            for server in servers:
                server.start(ready=False)
            wait_voters(servers, 3)
            works(servers, "after")

    def test_data_in_a_newer_format_is_refused(self) -> None:
        with cluster() as servers:
            for server in servers:
                server.start(ready=False)
            wait_voters(servers, 3)
            older, *others = servers
            older.stop()
            log = f"{older.data_dir}/server/raft.db"
            shutil.copy(log, f"{older.dir}/before")
            with contextlib.closing(sqlite3.connect(log)) as database, database:
                database.execute("UPDATE meta SET value = 99 WHERE key = 'format'")
            older.start(ready=False)
            self.assertEqual(older.process.wait(60), 1)
            self.assertIn(f"log {log} has format 99, this version reads up to 2: use a newer drover", older.log())
            works(others, "meanwhile")
            shutil.copy(f"{older.dir}/before", log)
            older.start(ready=False)
            works(servers, "after")


if __name__ == "__main__":
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        print("needs root and loop devices")
        sys.exit(77)
    unittest.main(verbosity=2)
