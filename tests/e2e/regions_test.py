#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Two federated regions: any agent forwards to the requested region, and one's outage does not affect the other."""
import contextlib
import os
import sys
import unittest
from typing import Iterator

from drover import Agent, ApiError, process_start, wait_for

JOB = """
job "%(name)s" {
  %(region)s
  update {
    min_healthy_time = "0s"
  }
  group "g" {
    task "t" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'echo got a signal' USR1; echo here is $NOMAD_REGION; while true; do sleep 0.1; done"]
      }
      resources {
        cpu    = 1
        memory = 16
      }
    }
  }
}
"""
IN_BOTH = """
  multiregion {
    strategy {
      max_parallel = 1
    }
    region "west" {
      meta {
        coast = "pacific"
      }
    }
    region "east" {}
  }
"""


class Region:
    """A region with one server and one client."""

    def __init__(self, name: str) -> None:
        self.name = name
        of_region = f'region = "{name}"\nname = "%s"\n'
        self.server = Agent(client=False, extra=of_region % "server")
        self.client = Agent(server=False, servers=[f"127.0.0.1:{self.server.rpc}"], extra=of_region % "client")

    def start(self) -> None:
        self.server.start(ready=False)
        self.client.start()


@contextlib.contextmanager
def two_regions() -> Iterator[tuple[Region, Region]]:
    """Yields two running, federated regions."""
    west, east = Region("west"), Region("east")
    with contextlib.ExitStack() as stack:
        for region in (west, east):
            stack.push(region.server)
            stack.push(region.client)
            region.start()
        west.server.cli("server", "join", f"127.0.0.1:{east.server.serf}")
        for region in (west, east):
            wait_for("both regions are known", lambda: region.client.get("/v1/regions") == ["east", "west"])
        yield west, east


def run(agent: Agent, name: str, region: str = "", *flags: str) -> str:
    """Runs a job, waits for its task, and returns the allocation ID."""
    written = f'region = "{region}"' if region else ""
    path = agent.job_file(JOB % {"name": name, "region": written})
    followed = agent.cli("job", "run", *flags, path).stdout
    assert 'finished with status "complete"' in followed, followed
    query = f"?region={region}" if region else ""
    running = wait_for("it runs", lambda: [one for one in agent.get(f"/v1/job/{name}/allocations{query}")
                                           if one["ClientStatus"] == "running"])
    wait_started(agent, running[0]["ID"], region, 0)
    return str(running[0]["ID"])


def wait_started(agent: Agent, alloc: str, region: str, restarts: int) -> None:
    """Waits until the task runs after this many restarts, and has set its signal handler."""
    def running() -> bool:
        state = agent.get(f"/v1/allocation/{alloc}?region={region}")["TaskStates"]["t"]
        return bool(state["State"] == "running" and state["Restarts"] == restarts)
    logs = f"/v1/client/fs/logs/{alloc}?region={region}&task=t&type=stdout&plain=true"
    wait_for("the task's first line", lambda: (agent.get(logs) or b"").count(b"here is") > restarts)
    wait_for("the task runs", running)


class Regions(unittest.TestCase):
    def test_any_agent_forwards_to_any_region(self) -> None:
        with two_regions() as (west, east):
            alloc = run(west.client, "far", "east")
            run(east.server, "near")
            for agent in (west.server, west.client, east.server, east.client):
                with self.subTest(agent=agent.config):
                    self.check_forwarding(agent, alloc)
            self.assertEqual([one["ID"] for one in west.server.get("/v1/jobs")], [])
            self.assertEqual([one["ID"] for one in east.client.get("/v1/jobs")], ["far", "near"])
            self.assertEqual(west.client.get("/v1/job/far?region=east")["Region"], "east")
            # A namespace cannot be deleted while any region has objects in it.
            for region in ("west", "east"):
                west.client.cli("namespace", "apply", "-region", region, "team")
            west.client.cli("var", "put", "-region", "east", "-namespace", "team", "a", "b=c")
            refused = west.client.cli("namespace", "delete", "team", ok=False)
            self.assertIn("has variables associated with it in regions: east", refused.stderr)

    def check_forwarding(self, agent: Agent, alloc: str) -> None:
        """Runs the allocation, node and status requests against region east through this agent."""
        east = ("-region", "east")
        self.assertIn("far", agent.cli("job", "status", *east).stdout)
        self.assertIn("far", agent.cli("job", "status", env={"NOMAD_REGION": "east"}).stdout)
        self.assertIn("here is east", agent.cli("alloc", "logs", *east, alloc).stdout)
        self.assertIn("local/", agent.cli("alloc", "fs", *east, alloc, "t").stdout)
        self.assertEqual(agent.cli("alloc", "exec", *east, alloc, "/bin/echo", "hello").stdout, "hello\n")
        self.assertIn("ResourceUsage", agent.get(f"/v1/client/allocation/{alloc}/stats?region=east"))
        agent.cli("alloc", "signal", *east, "-s", "SIGUSR1", alloc)
        restarts = agent.get(f"/v1/allocation/{alloc}?region=east")["TaskStates"]["t"]["Restarts"]
        agent.cli("alloc", "restart", *east, alloc)
        wait_started(agent, alloc, "east", restarts + 1)
        nodes = agent.get("/v1/nodes?region=east")
        self.assertEqual(len(nodes), 1)
        self.assertIn("Uptime", agent.get(f"/v1/client/stats?region=east&node_id={nodes[0]['ID']}"))
        leaders = [agent.get(f"/v1/status/leader?region={region}") for region in ("east", "west")]
        self.assertEqual(len(set(leaders)), 2)
        members = [line.split() for line in agent.cli("server", "members").stdout.splitlines()]
        self.assertEqual([(row[0], row[3], row[4]) for row in members if row and row[0].startswith("server.")],
                         [("server.east", "alive", "true"), ("server.west", "alive", "true")])
        with self.assertRaises(ApiError) as unknown:
            agent.get("/v1/jobs?region=north")
        self.assertEqual(unknown.exception.body, 'No path to region "north" (known: east, west)')

    def test_region_outage_and_recovery(self) -> None:
        with two_regions() as (west, east):
            alloc = run(west.server, "far", "east")
            pid = east.client.wait_processes("here is", 1)[0]
            began = process_start(pid)
            east.server.kill9()
            for agent in (west.server, west.client):
                with self.assertRaises(ApiError) as lost:
                    agent.get("/v1/jobs?region=east")
                self.assertRegex(lost.exception.body, 'region "east"')
            run(west.client, "here")

            wait_for("its server is found dead", lambda: west.client.get("/v1/regions") == ["west"], seconds=120)
            with self.assertRaises(ApiError) as lost:
                west.client.get("/v1/jobs?region=east")
            self.assertEqual(lost.exception.body,
                             'No path to region "east": none of its servers is alive (server.east)')
            self.assertIn("failed", west.client.cli("server", "members").stdout)

            east.server.start(ready=False)
            wait_for("it answers again", lambda: west.client.get("/v1/job/far?region=east")["Status"] == "running")
            self.assertIn("here is east", west.client.cli("alloc", "logs", "-region", "east", alloc).stdout)
            self.assertEqual(process_start(pid), began)


class Multiregion(unittest.TestCase):
    def test_regions_deploy_sequentially(self) -> None:
        with two_regions() as (west, east):
            def statuses() -> list[str]:
                found = [region.server.get("/v1/job/both/deployment") for region in (west, east)]
                return [one["Status"] if one else "" for one in found]
            nodes = [region.server.get("/v1/nodes")[0]["ID"] for region in (west, east)]
            for region, node in zip((west, east), nodes):
                region.server.cli("node", "eligibility", "-disable", node)
            path = east.client.job_file(JOB % {"name": "both", "region": IN_BOTH})
            east.client.cli("job", "run", "-detach", path)
            wait_for("east waits for its turn", lambda: statuses() == ["running", "pending"])
            self.assertEqual([r.server.get("/v1/job/both")["Meta"] for r in (west, east)], [{"coast": "pacific"}, None])

            west.server.cli("node", "eligibility", "-enable", nodes[0])
            wait_for("west waits for east", lambda: statuses() == ["blocked", "running"])
            west.server.cli("deployment", "unblock", "-detach", west.server.get("/v1/job/both/deployment")["ID"])
            self.assertEqual(statuses(), ["successful", "running"])
            east.server.cli("node", "eligibility", "-enable", nodes[1])
            wait_for("both are done", lambda: statuses() == ["successful", "successful"])

            west.client.cli("job", "stop", "-global", "-detach", "both")
            for region in (west, east):
                region.server.wait_status("both", "complete")


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
