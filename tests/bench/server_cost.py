# SPDX-License-Identifier: Apache-2.0
"""Compares HTTP reads, job registrations and leader failover with the peer's. CPU time counts only the servers."""
import contextlib
import json
import re
import subprocess
import threading
import time
from pathlib import Path
from typing import Any, Iterator, NamedTuple, Sequence

from drover import Agent, ApiError, job, task, wait_for
from harness import Options, Results, Table, compare, cpu_seconds, running_agent, seconds_until
from require import require_program
from servers import Server, agree

READS = {"one job": "/v1/job/done", "one allocation": "/v1/allocation/{}", "a page of ten jobs": "/v1/jobs?per_page=10",
         "100 jobs": "/v1/jobs", "100 allocations": "/v1/allocations"}
# A wrk script that registers a new job with each request.
REGISTER_SCRIPT = """
local count, body = 0, [[%s]]
request = function()
  count = count + 1
  return wrk.format("PUT", "/v1/jobs", {["Content-Type"] = "application/json"}, (body:gsub("NAME", "%s-" .. count)))
end
"""


class Load(NamedTuple):
    requests_per_second: float
    cpu_seconds_per_request: float  # summed over all servers


def wrk(agents: Sequence[Agent], path: str, connections: int, seconds: int, script: str = "") -> Load:
    """Sends load to the first agent, and measures the CPU time of all the agents."""
    pids = [agent.process.pid for agent in agents]
    before = cpu_seconds(pids)
    output = subprocess.check_output([require_program("wrk"), "-t1", f"-c{connections}", f"-d{seconds}s",
                                      *(["-s", script] if script else []), agents[0].address + path], text=True)
    if "Non-2xx" in output or "Socket errors" in output:
        raise RuntimeError(f"{path}: {output}")
    count = int(re.findall(r"(\d+) requests in", output)[0])
    return Load(float(re.findall(r"Requests/sec: +([\d.]+)", output)[0]), (cpu_seconds(pids) - before) / count)


def batch_job(name: str, parameterized: bool) -> dict[str, Any]:
    """A parameterized job needs no evaluation."""
    return dict(job(name, [task()], kind="batch"), ParameterizedJob={"Payload": "optional"} if parameterized else None)


def fill(agent: Agent) -> str:
    """Registers 100 jobs, one of them with 100 allocations, and returns the ID of one allocation.

    The tasks exit at once, because running tasks would add to Nomad's measured CPU time."""
    for index in range(99):
        agent.run_job(batch_job(f"job-{index}", parameterized=True))
    seconds_until(agent, job("done", [task(command="/bin/true", args=())], kind="batch", count=100), "Complete", 0.1)
    return str(agent.allocs("done")[0]["ID"])


def measure_reads(side: tuple[Agent, str]) -> Results:
    agent, alloc_id = side
    return {f"Reads per second of {label}": wrk([agent], path.format(alloc_id), 8, 1).requests_per_second
            for label, path in READS.items()}


@contextlib.contextmanager
def three_servers(program: str) -> Iterator[list[Server]]:
    cluster = [Server(name) for name in ("a", "b", "c")]
    with contextlib.ExitStack() as stack:
        for server in cluster:
            stack.push(server)
            server.program = program
            server.expect(3, cluster)
            server.start(ready=False)
        agree(cluster)
        yield cluster


def measure_registrations(cluster: list[Server], parameterized: bool) -> Results:
    leader = agree(cluster)
    script = Path(leader.dir, "register.lua")
    body = json.dumps({"Job": batch_job("NAME", parameterized)})
    results = {}
    for callers, label in ((1, "one caller"), (32, "32 callers")):
        script.write_text(REGISTER_SCRIPT % (body, time.monotonic_ns()))
        kind = "parameterized jobs" if parameterized else "jobs that need placement"
        results[f"Registrations per second of {kind}, {label}"] = wrk(
            [leader], "/", callers, 2, str(script)).requests_per_second
    if not parameterized:  # the backlog must not compete with the next run
        wait_for("an empty queue", lambda: not leader.get("/v1/evaluations?status=pending&per_page=1"), every=0.2)
    return results


def measure_failover(cluster: list[Server]) -> Results:
    leader = agree(cluster)
    name = f"after-{time.monotonic_ns()}"
    written: list[float] = []

    def retry_write(server: Server) -> None:
        while not written:
            try:
                server.run_job(batch_job(name, parameterized=True))
                written.append(time.monotonic())
            except (ApiError, OSError):
                time.sleep(0.005)

    threads = [threading.Thread(target=retry_write, args=(server,)) for server in cluster if server is not leader]
    start = time.monotonic()
    leader.kill9()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    leader.start(ready=False)
    wait_for("the restarted server", lambda: leader.knows(name))
    time.sleep(2)  # lets the restarted server stabilize
    return {"From `kill -9` of the leader to the next write, s": written[0] - start}


def servers(options: Options) -> Table:
    yield options.comparison_header()
    with running_agent() as ours, running_agent(options.peer) as theirs:
        yield from compare(measure_reads, [(agent, fill(agent)) for agent in (ours, theirs)], options.rounds)
    with three_servers(options.programs[0]) as first, three_servers(options.peer) as second:
        yield from compare(measure_failover, (first, second), 2 * options.rounds - 1)
        for parameterized in (True, False):
            yield from compare(lambda cluster: measure_registrations(cluster, parameterized), (first, second),
                               options.rounds)
