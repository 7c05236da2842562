#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Injects partitions, crashes, full disks and pauses into five servers while clients write and read. The cluster must
recover by itself, lose no acknowledged write, and leave a running task undisturbed.

    faults_test.py [--seed N] [--rounds N] [--servers PROGRAM] [--node PROGRAM] [test_...]

The seed determines the order and targets of the faults. Each round runs all faults. --servers and --node select
binaries of other releases: for the servers until test_each_is_restarted_in_turn upgrades them, and for the client.
"""
import argparse
import contextlib
import itertools
import os
import random
import signal
import subprocess
import sys
import tempfile
import unittest
from typing import Any, Callable, Iterator, Optional

from clients import Client, History, Load
from drover import DROVER, Agent, job, process_start, task, wait_for
from network import Host, Network, partitioned, run
from require import require, require_prepared
from servers import Server, agree, wait_voters

SERVERS = 5
WRITERS = 4
DISK_MB = 64  # per server
ENOUGH = 20  # this many acknowledged writes show that the cluster is making progress
# Frequent snapshots and a short log force a lagging server to install a snapshot.
LOG = "raft_snapshot_threshold = 100\nraft_trailing_logs = 20"
Fault = Callable[[Server], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def killed(server: Server) -> Iterator[None]:
    server.kill9()
    yield
    server.start(ready=False)


@contextlib.contextmanager
def stopped(server: Server) -> Iterator[None]:
    server.process.send_signal(signal.SIGSTOP)
    yield
    server.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def disk_full(server: Server) -> Iterator[None]:
    """Fills the server's disk for the duration of the block."""
    ballast = f"{server.data_dir}/ballast"
    with contextlib.suppress(OSError), open(ballast, "wb", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    yield
    os.unlink(ballast)


class Faults(unittest.TestCase):
    rng = random.Random()
    numbers = itertools.count(1)
    first_program: str  # the servers' binary until the rolling restart
    node_program: str
    stack: contextlib.ExitStack
    node: Any  # the client agent that runs the task
    folder: str
    checker: str
    hosts: set[Host]  # the servers' hosts
    servers: list[Server]
    task: tuple[int, int]  # pid and start time
    # Each variable's modify index at the end of the previous test, by path. A lower index later means a lost write.
    kept: dict[str, int] = {}

    @classmethod
    def setUpClass(cls) -> None:
        with contextlib.ExitStack() as stack:
            cls.folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="drover-faults-"))
            cls.checker = require_prepared("go/check-history")
            *hosts, last = Network(SERVERS + 1).hosts
            cls.hosts = set(hosts)
            cls.servers = [Server(f"s{number}", host, LOG) for number, host in enumerate(hosts, 1)]
            cls.node = Agent(server=False, host=last, servers=[server.rpc_address for server in cls.servers])
            for agent in (*cls.servers, cls.node):
                stack.push(agent)
            for server in cls.servers:
                server.program = cls.first_program
                os.mkdir(server.data_dir)
                run("mount", "-t", "tmpfs", "-o", f"size={DISK_MB}m", "tmpfs", server.data_dir)
                server.expect(SERVERS, cls.servers)
                server.start(ready=False)
            wait_voters(cls.servers, SERVERS)
            cls.node.program = cls.node_program
            # Skip the readiness check, because a client of another release may have been built with fewer drivers.
            cls.node.start(ready=False)
            wait_for("a job is taken", lambda: cls.node.run_job(job("steady", [task()])))
            cls.node.wait_running("steady", 1)
            pid = cls.node.wait_processes("sleep 3600", 1)[0]
            cls.task = pid, process_start(pid)
            cls.stack = stack.pop_all()

    @classmethod
    def tearDownClass(cls) -> None:
        cls.stack.close()

    @contextlib.contextmanager
    def clients(self) -> Iterator[tuple[Server, list[Server]]]:
        """Runs concurrent clients during the `with` block, and yields the leader and the followers. Afterwards, checks
        that the cluster has recovered and that the clients' recorded operations are consistent."""
        leader = agree(self.servers)
        name = f"{next(self.numbers)}-{self._testMethodName}"
        self.history = History(f"{self.folder}/{name}", name)
        places = [(server.ip, server.http) for server in self.servers]
        clients = [Client(self.history, places, self.rng.random(), writes=0.5) for _ in range(WRITERS)]
        # The writing clients move away from a partitioned server, so each server also gets a reader that stays with it.
        self.readers = [Client(self.history, [place], self.rng.random(), writes=0) for place in places]
        with Load(clients + self.readers):
            self.wait_writes()
            yield leader, self.rng.sample([server for server in self.servers if server is not leader], SERVERS - 1)
            self.wait_recovered()
        for key in self.history.keys():
            wait_for(f"the last value of {key}", lambda: clients[0].read(key, "consistent"))
        done = subprocess.run([self.checker, self.history.path], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assert_no_loss()

    def wait_writes(self) -> None:
        goal = self.history.acknowledged + ENOUGH
        wait_for("writes are acknowledged", lambda: self.history.acknowledged >= goal)

    def wait_reads(self) -> None:
        """Waits until reads were attempted on every server, successful or not."""
        goals = [reader.tried + 4 for reader in self.readers]
        wait_for("reads of each server", lambda: all(r.tried >= goal for r, goal in zip(self.readers, goals)))

    def wait_recovered(self) -> None:
        agree(self.servers)
        self.wait_writes()
        self.assertEqual(process_start(self.task[0]), self.task[1])

    def assert_no_loss(self) -> None:
        """Checks that every server's local state has the variables of this test and all earlier ones."""
        def known_to_all() -> Optional[dict[str, int]]:
            first, *others = [{one["Path"]: one["ModifyIndex"] for one in server.get("/v1/vars?stale")}
                              for server in self.servers]
            return first if all(other == first for other in others) else None
        now = wait_for("all servers have the same variables", known_to_all)
        self.assertEqual([path for path, index in self.kept.items() if now.get(path, 0) < index], [])
        type(self).kept = now

    @contextlib.contextmanager
    def drop_inbound(self, server: Server) -> Iterator[None]:
        with server.host.drop_from(self.hosts - {server.host}):
            yield

    @contextlib.contextmanager
    def drop_outbound(self, server: Server) -> Iterator[None]:
        with contextlib.ExitStack() as cuts:
            for host in self.hosts - {server.host}:
                cuts.enter_context(host.drop_from({server.host}))
            yield

    def check_leader_fault(self, fault: Fault) -> None:
        with self.clients() as (leader, others):
            with fault(leader):
                agree(others, but=leader.rpc_address)
                self.wait_writes()
                self.wait_reads()

    def test_the_leader_is_killed(self) -> None:
        self.check_leader_fault(killed)

    def test_the_leader_is_stopped_for_a_while(self) -> None:
        self.check_leader_fault(stopped)

    def test_the_leader_has_a_full_disk(self) -> None:
        with self.clients() as (leader, others):
            def another_leads() -> bool:
                # Large writes use up the space that the log has already allocated.
                others[0].put("/v1/var/large", {"Path": "large", "Items": {"of": "x" * 60_000}}, timeout=5)
                return leader.leader() not in ("", leader.rpc_address)
            # Create the variable before the disk fills up, because it is read below and every later write to it may
            # fail.
            wait_for("a write", lambda: leader.put("/v1/var/large", {"Items": {"of": "x"}}))
            wait_for("it is applied", lambda: leader.get("/v1/var/large?stale"))
            with disk_full(leader):
                wait_for("another one leads", another_leads)
                agree(self.servers, but=leader.rpc_address)
                for how in ("consistent", "stale"):  # the server with the full disk still serves reads
                    self.assertEqual(leader.get(f"/v1/var/large?{how}")["Path"], "large")
                self.wait_writes()

    def test_each_follower_is_killed(self) -> None:
        with self.clients() as (_, others):
            for server in others:
                with killed(server):
                    self.wait_writes()
                self.wait_recovered()

    def test_all_are_killed_at_once(self) -> None:
        with self.clients(), contextlib.ExitStack() as dead:
            for server in self.servers:
                dead.enter_context(killed(server))

    def test_each_is_restarted_in_turn(self) -> None:
        with self.clients() as (leader, others):
            for server in (*others, leader):
                server.stop()
                server.program = DROVER
                server.start(ready=False)
                self.wait_recovered()

    def test_the_leader_is_cut_off(self) -> None:
        self.check_leader_fault(lambda leader: partitioned({leader.host}, self.hosts - {leader.host}))

    def test_the_leader_is_in_a_minority(self) -> None:
        with self.clients() as (leader, (friend, *others)):
            with partitioned({leader.host, friend.host}, {server.host for server in others}):
                agree(others, but=leader.rpc_address)
                self.wait_writes()
                self.wait_reads()

    def test_one_server_sees_both_halves(self) -> None:
        with self.clients() as (leader, (middle, *others)):
            with partitioned({leader.host, middle.host}, self.hosts - {leader.host}):
                agree([middle, *others], but=leader.rpc_address)
                self.wait_writes()
                self.wait_reads()

    def test_the_leader_has_no_inbound_traffic(self) -> None:
        self.check_leader_fault(self.drop_inbound)

    def test_no_packets_leave_the_leader(self) -> None:
        self.check_leader_fault(self.drop_outbound)

    def test_a_node_hears_from_some_servers_only(self) -> None:
        with self.clients() as (leader, (other, *_)):
            with self.node.host.drop_from({leader.host, other.host}):
                self.node.run_job(job("once", [task(command="/bin/true", args=[])], kind="batch"))
                # The long timeout allows for the 40 s that the client waits before it gives up on each unresponsive
                # server.
                self.node.wait_status("once", "complete", seconds=150)
            self.node.delete("/v1/job/once?purge=true")

    def test_an_older_snapshot_is_restored(self) -> None:
        """One server misses the restore, and the leader dies right after it. The clients start only then, because a
        restore discards acknowledged writes."""
        leader = agree(self.servers)
        absent = self.rng.choice([server for server in self.servers if server is not leader])
        leader.run_job(job("restored", [task(args=["3601"])]))
        leader.wait_running("restored", 1)
        saved = leader.get("/v1/operator/snapshot")
        leader.run_job(job("restored", [task(args=["3602"])]))
        self.node.wait_processes("^/bin/sleep 3602", 1)
        with killed(absent):
            leader.put("/v1/operator/snapshot", saved)
            leader.kill9()
        leader.start(ready=False)
        with self.clients():
            self.node.wait_processes("^/bin/sleep 3601", 1)
            wait_for("the newer version ends", lambda: not self.node.find_processes("^/bin/sleep 3602"))
        agree(self.servers).delete("/v1/job/restored?purge=true")

    def test_overlapping_faults(self) -> None:
        with self.clients():
            # Three faulty servers out of five can leave no quorum, so writes are not required to succeed during the
            # faults.
            for _ in range(3):
                with contextlib.ExitStack() as faults:
                    for server in self.rng.sample(self.servers, 3):
                        fault = self.rng.choice((killed, stopped, disk_full, self.drop_inbound, self.drop_outbound))
                        faults.enter_context(fault(server))
                    self.wait_reads()
                self.wait_recovered()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--servers", default=DROVER)
    parser.add_argument("--node", default=DROVER)
    parser.add_argument("tests", nargs="*", help="some of them; each as often as it is named")
    args = parser.parse_args()
    require(os.geteuid() == 0, "needs root")
    Faults.first_program, Faults.node_program = args.servers, args.node
    Faults.rng.seed(args.seed)
    tests = args.tests or list(unittest.defaultTestLoader.getTestCaseNames(Faults))
    suite = unittest.TestSuite()
    for _ in range(args.rounds):
        suite.addTests(map(Faults, Faults.rng.sample(tests, len(tests))))
    return 0 if unittest.TextTestRunner(verbosity=2, failfast=True).run(suite).wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
