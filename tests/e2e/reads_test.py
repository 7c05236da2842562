#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reads on followers: staleness headers, and blocking queries across leader loss and shutdown."""
import concurrent.futures
import json
import os
import sys
import unittest
import urllib.error
import urllib.request
from typing import Any

from cluster_test import cluster
from drover import ApiError, job, task, wait_for
from servers import Server, agree


def open_get(server: Server, path: str) -> Any:
    """Sends a GET and returns the response once its headers arrive, also for an error status."""
    try:
        return urllib.request.urlopen(server.address + path, timeout=120)
    except urllib.error.HTTPError as refused:
        return refused


def fetch(server: Server, path: str) -> tuple[int, dict[str, str], str]:
    """Sends a GET, and returns the status, the headers (with lower-case names) and the body."""
    with open_get(server, path) as response:
        return response.status, {name.lower(): value for name, value in response.headers.items()}, \
            response.read().decode()


def names(body: str) -> list[str]:
    return [one["ID"] for one in json.loads(body)]


class Reads(unittest.TestCase):
    def test_followers(self) -> None:
        with cluster() as (servers, _), concurrent.futures.ThreadPoolExecutor() as pool:
            for server in servers:
                server.expect(3, servers)
                server.start(ready=False)
            leader = agree(servers)
            asked, other = [server for server in servers if server is not leader]

            def blocking_query(path: str) -> "concurrent.futures.Future[tuple[int, dict[str, str], str]]":
                """Starts a blocking query at the current index."""
                index = fetch(asked, "/v1/jobs?stale")[1]["x-nomad-index"]
                return pool.submit(fetch, asked, f"{path}{'&' if '?' in path else '?'}index={index}")

            def register(at: Server, name: str) -> None:
                at.run_job(job(name, [task()]))

            _, head, _ = fetch(asked, "/v1/jobs")
            self.assertEqual((head["x-nomad-knownleader"], head["x-nomad-lastcontact"]), ("true", "0"))
            stale = blocking_query("/v1/jobs?stale")
            register(leader, "one")
            status, head, body = stale.result()
            self.assertEqual((status, head["x-nomad-knownleader"], names(body)), (200, "true", ["one"]))
            self.assertLess(int(head["x-nomad-lastcontact"]), 5000)
            self.assertEqual(names(fetch(other, "/v1/jobs?consistent")[2]), ["one"])

            # The blocking queries below must survive a failover. Wait for the job summary to settle first, because an
            # update to it would make them return early.
            wait_for("it is queued", lambda: all(
                group["Queued"] for group in asked.get("/v1/job/one/summary?stale")["Summary"].values()))
            queries = [blocking_query("/v1/jobs"), blocking_query("/v1/jobs?stale")]
            with open_get(asked, "/v1/event/stream?topic=Job") as events:
                leader.kill9()
                second = agree([asked, other], but=f"127.0.0.1:{leader.rpc}")
                register(second, "two")
                for query in queries:
                    self.assertEqual(names(query.result()[2]), ["one", "two"])
                self.assertEqual(self.next_job(events, "two")["Type"], "JobRegistered")

            # Without a quorum, the server serves only stale reads, and reports the time since its last leader contact.
            other.kill9()
            wait_for("it misses the leader", lambda: fetch(
                asked, "/v1/jobs?stale")[1]["x-nomad-knownleader"] == "false")
            status, head, body = fetch(asked, "/v1/jobs?stale")
            self.assertEqual((status, names(body)), (200, ["one", "two"]))
            self.assertGreater(int(head["x-nomad-lastcontact"]), 0)
            for path in ("/v1/jobs", "/v1/jobs?consistent"):
                with self.assertRaises(ApiError) as refused:
                    asked.get(path)
                self.assertEqual(refused.exception.body, "No cluster leader")

            last = blocking_query("/v1/jobs?stale")
            wait_for("it waits", lambda: " watchers = 1\n" in asked.cli("agent-info", ok=False).stdout)
            asked.stop()
            self.assertEqual(last.result()[::2], (503, "the agent is shutting down"))

    def next_job(self, events: Any, name: str) -> dict[str, Any]:
        """Returns the next event for the named job."""
        while line := events.readline():
            for event in json.loads(line).get("Events") or ():
                if event["Key"] == name:
                    return dict(event)
        raise AssertionError("the stream has ended")


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
