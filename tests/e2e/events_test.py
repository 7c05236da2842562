#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The event stream delivers a job's events as JSON lines, also through a client agent."""
import json
import os
import sys
import unittest
import urllib.request
from typing import Any

from drover import Agent, job, task


def read_until(stream: Any, kind: str, status: str) -> list[tuple[str, str]]:
    """Returns each event's (type, topic) until an object of this kind has this status."""
    events = []
    for line in stream:
        for event in json.loads(line).get("Events", []):
            events.append((event["Type"], event["Topic"]))
            found = event["Payload"].get(kind, {})
            if status in (found.get("Status"), found.get("ClientStatus")):
                return events
    raise AssertionError(f"the stream has ended after {events}")


class Events(unittest.TestCase):
    def test_job_events_stream_through_a_client(self) -> None:
        with Agent() as server, Agent(server=False, servers=[f"127.0.0.1:{server.rpc}"]) as client:
            url = f"http://127.0.0.1:{client.http}/v1/event/stream?topic=Job:once&topic=Allocation"
            with urllib.request.urlopen(url, timeout=60) as stream:
                self.assertEqual(json.loads(stream.readline()), {})
                server.run_job(job("other", [task("t", Config={"command": "/bin/true"})], kind="batch"))
                server.run_job(job("once", [task("t", Config={"command": "/bin/true"})], kind="batch"))
                events = read_until(stream, "Job", "dead")
            self.assertEqual(events.count(("JobRegistered", "Job")), 1, "of one job only")
            self.assertIn(("PlanResult", "Allocation"), events)
            self.assertIn(("AllocationUpdated", "Allocation"), events)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
