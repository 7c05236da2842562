#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the ACL overhead of reads on two agents with the same jobs; one has 500 policies and 10,000 tokens.

    bench/access.py    prints a table (uses build/release)

Each request uses the next token, also on the agent without ACLs. Runs alternate between the agents, and the result is
the median ratio of CPU time per request. The first pair is discarded as warm-up. Needs root and Debian's wrk.
"""
import contextlib
import http.client
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator

sys.path.append(os.path.dirname(os.path.abspath(__file__)))
import first_light as common  # noqa: E402
from cluster import LISTS, Run, SMALL, fill, wrk  # noqa: E402
from drover import Agent, wait_for  # noqa: E402

POLICIES, TOKENS, PAIRS, WRITERS = 500, 10_000, 15, 8
NO_LIMIT = "limits {\n  http_max_requests_per_client = 0\n}\n"
EVERYTHING = """
namespace "*" {
  policy = "write"
}
node {
  policy = "write"
}
"""
TEAM = """
namespace "default" {
  policy = "read"
}
namespace "team-%d" {
  policy = "write"
  variables {
    path "app/*" {
      capabilities = ["read", "write"]
    }
  }
}
namespace "team-%d-*" {
  policy = "read"
}
node {
  policy = "read"
}
"""
# A wrk script that sends each request with the next token.
WRK_SCRIPT = """
local count = 0
request = function()
  count = (count + 7919) %% %d
  return wrk.format("GET", nil, {["X-Nomad-Token"] = string.format("00000000-0000-4000-8000-%%012d", count)})
end
"""


def token(number: int) -> dict[str, Any]:
    return {"AccessorID": f"10000000-0000-4000-8000-{number:012}", "SecretID": f"00000000-0000-4000-8000-{number:012}",
            "Name": f"token-{number}", "Type": "client",
            "Policies": [f"team-{number % POLICIES}", f"team-{(7 * number + 1) % POLICIES}"]}


def put(agent: Agent, management: str, wanted: "list[tuple[str, dict[str, Any]]]") -> None:
    """Sends the requests in parallel over persistent connections."""
    def some(first: int) -> None:
        connection = http.client.HTTPConnection(agent.ip, agent.http, timeout=60)
        for path, body in wanted[first::WRITERS]:
            connection.request("PUT", path, json.dumps(body), {"X-Nomad-Token": management})
            answer = connection.getresponse()
            text = answer.read()
            if answer.status != 200:
                raise RuntimeError(f"{path}: {answer.status} {text!r}")
        connection.close()
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(some, range(WRITERS)))


def create_acls(agent: Agent) -> str:
    """Creates the policies and tokens, and allows anonymous job submission. Returns the management token."""
    wait_for("a leader", lambda: agent.get("/v1/status/leader"))
    management = str(wait_for("the first token", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"])
    policies = {"anonymous": EVERYTHING} | {f"team-{i}": TEAM % (i, i) for i in range(POLICIES)}
    put(agent, management,
        [(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules}) for name, rules in policies.items()])
    put(agent, management, [(f"/v1/acl/token/{one['AccessorID']}", one) for one in map(token, range(TOKENS))])
    return management


@contextlib.contextmanager
def a_token_each_second(agent: Agent, management: str) -> Iterator[None]:
    done = threading.Event()

    def make() -> None:
        while not done.wait(1):
            put(agent, management, [("/v1/acl/token", {"Name": "late", "Type": "client", "Policies": ["team-1"]})])
    maker = threading.Thread(target=make)
    maker.start()
    try:
        yield
    finally:
        done.set()
        maker.join()


def compare(what: str, free: Agent, guarded: Agent, paths: "tuple[str, str]", script: str) -> None:
    def ask(agent: Agent, path: str) -> Run:
        return wrk([agent], path, 8, 1, script)
    runs = [(ask(free, paths[0]), ask(guarded, paths[1])) for _ in range(PAIRS)]
    common.row(what, f"{common.median([b.cpu / a.cpu for a, b in runs[1:]]):.3f} x of "
                     f"{common.median([a.cpu for a, _ in runs[1:]]):.0f} us", "<= 1.1 x", "-")


def reads() -> None:
    free, guarded = Agent(NO_LIMIT), Agent(NO_LIMIT + "acl {\n  enabled = true\n}\n")
    with contextlib.ExitStack() as stack:
        for agent in (free, guarded):
            stack.push(agent)
            agent.start(ready=False)
        management = create_acls(guarded)
        for agent in (free, guarded):
            agent.wait_ready(120)
        allocs = fill(free), fill(guarded)
        script = os.path.join(free.dir, "asker.lua")
        with open(script, "w", encoding="utf-8") as file:
            file.write(WRK_SCRIPT % TOKENS)
        asked = {name: path for name, path in (SMALL | LISTS).items() if name != "leader"}
        for what, path in asked.items():
            compare(f"{what}: CPU each", free, guarded, (path.format(allocs[0]), path.format(allocs[1])), script)
        with a_token_each_second(guarded, management):
            compare("a job, while a token is made each second", free, guarded, (SMALL["a job"], SMALL["a job"]), script)


if __name__ == "__main__":
    common.ALL = {"reads": reads}
    common.main()
