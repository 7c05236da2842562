#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs three servers, each in a cgroup of 1 GB, under heavy writes, overload and then ordinary work. No server may end
or lose leadership, and memory must stop growing. DROVER_SOAK_MINUTES sets the length of the ordinary work."""
import contextlib
import http.client
import itertools
import json
import os
import statistics
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Iterator

from drover import DEADLINE, job, task, wait_for
from machine_agent import MachineAgent
from recommended_cluster import RecommendedCluster

MB = 1 << 20
LIMIT_MB = 1024
IDLE_MB_MAX = 256  # without jobs: the program, the event buffer and the Raft log
FRAGMENTED_MB_MAX = 448  # after an overload, the records of its runs keep some pages in use


class MemoryCgroup:
    """Contains all that later runs on a machine."""

    def __init__(self, agent: MachineAgent) -> None:
        unified = Path("/sys/fs/cgroup/cgroup.controllers").exists()
        self.path = Path("/sys/fs/cgroup", "" if unified else "memory", f"soak-{agent.name}")
        self.path.mkdir()
        (self.path / ("memory.max" if unified else "memory.limit_in_bytes")).write_text(str(LIMIT_MB * MB))
        self._key = "anon" if unified else "rss"
        agent.machine.enter[:0] = ["sh", "-c", f'echo $$ >{self.path}/cgroup.procs && exec "$@"', "sh"]

    def used_mb(self) -> int:
        values = dict(line.split() for line in (self.path / "memory.stat").read_text().splitlines())
        return int(values[self._key]) // MB


def padded_job(job_id: str, size: int, version: int = 0) -> Any:
    template = {"EmbeddedTmpl": f"{version:09}".ljust(size, "x"), "DestPath": "local/data"}
    return job(job_id, [task(Templates=[template])], count=0)


class MemorySoak(unittest.TestCase):
    cluster: RecommendedCluster
    cgroups: list[MemoryCgroup]
    leader: MachineAgent
    term: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = RecommendedCluster(clients=1)
        cls.cgroups = [MemoryCgroup(server) for server in cls.cluster.servers]
        for cgroup in cls.cgroups:
            cls.addClassCleanup(cgroup.path.rmdir)
        cls.addClassCleanup(cls.cluster.destroy)
        for server in cls.cluster.servers:
            server.add_config("limits { http_max_requests_per_client = 0 }")
        cls.leader = cls.cluster.start().leader()
        cls.term = cls.raft(cls.leader)["term"]

    @staticmethod
    def raft(server: MachineAgent) -> dict[str, str]:
        return dict(server.get("/v1/agent/self")["stats"]["raft"])

    def used_mb(self) -> int:
        return max(cgroup.used_mb() for cgroup in self.cgroups)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Checks the servers after the load, and prints the most memory that each had."""
        peaks, began, over = [0] * len(self.cgroups), time.monotonic(), threading.Event()

        def sample() -> None:
            while not over.wait(0.05):
                peaks[:] = [max(peak, cgroup.used_mb()) for peak, cgroup in zip(peaks, self.cgroups)]
        sampler = threading.Thread(target=sample)
        sampler.start()
        try:
            yield
        finally:
            over.set()
            sampler.join()
            print(f"{name}: {time.monotonic() - began:.0f} s, peaks {peaks} MB, then {self.used_mb()} MB", flush=True)
        self.assertEqual(self.cluster.running_servers(), self.cluster.servers)
        self.assertEqual(self.raft(self.leader)["term"], self.term)
        self.cluster.assert_intact()

    def wait_for_idle_memory(self, most_mb: int = IDLE_MB_MAX) -> None:
        def is_idle() -> bool:
            self.leader.put("/v1/system/gc")
            return self.used_mb() < most_mb
        wait_for("the servers have freed their memory", is_idle, every=1)

    def purge(self, job_id: str) -> None:
        self.leader.delete(f"/v1/job/{job_id}?purge=true")

    def put_repeatedly(self, path: str, body: bytes) -> Iterator[tuple[int, bytes]]:
        """Yields each response's status and body. One connection spares thousands of TLS handshakes."""
        with contextlib.closing(http.client.HTTPSConnection(self.leader.ip, self.leader.http, timeout=DEADLINE,
                                                            context=self.leader.tls_context)) as connection:
            for number in itertools.count():
                connection.request("PUT", path, body.replace(b"#", b"%d" % number),
                                   {"X-Nomad-Token": self.cluster.token})
                response = connection.getresponse()
                yield response.status, response.read()

    def overwrite_variable(self, times: int) -> None:
        body = json.dumps({"Items": {"value": "#".ljust(60_000, "x")}}).encode()
        for status, text in itertools.islice(self.put_repeatedly("/v1/var/large", body), times):
            self.assertEqual(status, 200, text)

    def test_1_one_request_at_a_time(self) -> None:
        with self.phase("1,000 updates of a 0.5 MB job"):
            for version in range(1000):
                self.leader.run_job(padded_job("large", MB // 2, version))
            self.purge("large")
        with self.phase("14,000 writes of a 60 kB variable"):
            self.overwrite_variable(14_000)
        with self.phase("700 jobs of 1 MB, registered and purged"):
            for number in range(700):
                self.leader.run_job(padded_job(f"once-{number}", MB))
                self.purge(f"once-{number}")
        self.wait_for_idle_memory()

    def test_2_bursts(self) -> None:
        def submit(server: MachineAgent, number: int, size: int) -> int:
            return server.status("PUT", "/v1/jobs", {"Job": padded_job(f"burst-{number}", size)})

        callers = 96  # one address may have 100 connections
        for size, servers in ((MB, [self.leader]), (3 * MB, [self.leader]), (3 * MB, self.cluster.servers)):
            with self.phase(f"{callers} jobs of {size // MB} MB at once, through {len(servers)} of the servers"):
                with ThreadPoolExecutor(callers) as pool:
                    statuses = pool.map(submit, itertools.cycle(servers), range(callers), itertools.repeat(size))
                    self.assertEqual(list(statuses), [200] * callers)
                for number in range(callers):
                    self.purge(f"burst-{number}")
        self.wait_for_idle_memory()

    def dispatch_until_refused(self, _: int) -> int:
        responses = self.put_repeatedly("/v1/job/convert/dispatch/payload", b"x" * 12_000)
        for count, (status, text) in enumerate(itertools.islice(responses, 100_000)):
            if status != 200:
                self.assertEqual(status, 429, text)
                self.assertIn(b"is short of memory", text)
                return count
        self.fail("no dispatch was refused")

    def wait_caught_up(self, server: MachineAgent) -> None:
        index = int(self.raft(self.leader)["commit_index"])
        wait_for(f"{server.name} has caught up", lambda: int(self.raft(server)["applied_index"]) >= index, every=0.5)

    def test_3_dispatch_loop(self) -> None:
        self.overwrite_variable(1)
        too_large = task(Resources={"CPU": 1, "MemoryMB": 10**6})
        self.leader.run_job(job("convert", [too_large], "batch") | {"ParameterizedJob": {}})
        with self.phase("dispatches until they are refused"), ThreadPoolExecutor(4) as pool:
            print(sum(pool.map(self.dispatch_until_refused, range(4))), "dispatches were accepted")
            self.assertIn("server-memory", [problem["Kind"] for problem in self.leader.get("/v1/problems")["Problems"]])
        follower = self.cluster.followers()[0]
        with self.phase("a backup and a follower's restart"):
            self.leader.cli("operator", "snapshot", "save", "/var/lib/full.snap")
            follower.kill9()
            follower.launch()
            self.wait_caught_up(follower)
        with self.phase("a follower catches up from the leader's snapshot"):
            follower.kill9()
            self.overwrite_variable(2500)
            follower.launch()
            self.wait_caught_up(follower)
            self.assertIn("freeing the former state", follower.log())
        with self.phase("stopping the children"):
            self.leader.cli("job", "stop", "-purge", "-children", "convert")
            self.assertEqual(self.leader.get("/v1/jobs?prefix=convert"), [])
            self.wait_for_idle_memory(FRAGMENTED_MB_MAX)

    def deploy_and_run_short_jobs(self, version: int) -> None:
        service = padded_job("web", 50_000, version)
        service["TaskGroups"][0] |= {"Count": 2, "Update": {"MinHealthyTime": 10**8, "HealthCheck": "task_states"}}
        self.leader.run_job(service)
        short = [f"short-{version}-{number}" for number in range(10)]
        for name in short:
            self.leader.run_job(job(name, [task(command="/bin/true", args=())], "batch", 3))
        for name in short:
            self.leader.wait_status(name, "complete", 3)
        wait_for("the deployment", lambda: self.leader.get("/v1/job/web")["Stable"], every=0.2)
        if version % 10 == 0:  # instead of waiting hours for garbage collection
            self.leader.put("/v1/system/gc")

    def test_4_ordinary_work(self) -> None:
        minutes = float(os.environ.get("DROVER_SOAK_MINUTES", 30))
        end, samples = time.monotonic() + 60 * minutes, list[int]()
        with self.phase(f"{minutes:g} minutes of deployments and short jobs"):
            while time.monotonic() < end:
                self.deploy_and_run_short_jobs(len(samples))
                samples.append(self.used_mb())
        # The first third fills the buffers. The Raft log then grows and shrinks by up to 64 MB.
        third = len(samples) // 3
        middle, last = statistics.median(samples[third:2 * third]), statistics.median(samples[2 * third:])
        print(f"{len(samples)} rounds; median of the middle third {middle:.0f} MB, of the last {last:.0f} MB")
        self.assertLess(last, min(middle + 32, FRAGMENTED_MB_MAX))


if __name__ == "__main__":
    unittest.main(failfast=True)
