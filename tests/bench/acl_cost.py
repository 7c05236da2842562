# SPDX-License-Identifier: Apache-2.0
"""Measures the ACL overhead of reads on two agents with the same jobs; one has 500 policies and 10,000 tokens.

Each request uses the next token, also on the agent without ACLs.
"""
import contextlib
import http.client
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Iterator

from drover import Agent, wait_for
from harness import Options, Table, ratio, stopped_agent
from server_cost import READS, fill, wrk

POLICIES, TOKENS, WRITERS = 500, 10_000, 8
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


def acls(options: Options) -> Table:
    yield "read", "CPU time with ACLs ÷ without"
    with stopped_agent(config=NO_LIMIT + "acl { enabled = true }") as guarded, stopped_agent(config=NO_LIMIT) as free:
        for agent in (guarded, free):
            agent.start(ready=False)
        management = create_acls(guarded)
        for agent in (guarded, free):
            agent.wait_ready()
        sides = [(agent, fill(agent)) for agent in (guarded, free)]
        script = Path(free.dir, "tokens.lua")
        script.write_text(WRK_SCRIPT % TOKENS)

        def overhead(path: str) -> str:
            pairs = [[wrk([agent], path.format(alloc_id), 8, 1, str(script)).cpu_seconds_per_request
                      for agent, alloc_id in sides] for _ in range(2 * options.rounds)]
            return ratio(pairs[1:])  # the first pair warms up

        for label, path in READS.items():
            yield label.capitalize(), overhead(path)
        with a_token_each_second(guarded, management):
            yield "One job, while a token is created every second", overhead(READS["one job"])
