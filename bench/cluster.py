#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares drover's servers with Nomad's (HTTP reads, job registration, failover), and measures 10,000 clients.

    bench/cluster.py /usr/bin/nomad            prints a table of all benchmarks (uses build/release)
    bench/cluster.py /usr/bin/nomad reads      one or more of: reads registers failover clients

Runs alternate between the two programs and the median ratio is reported, so background load affects both alike. CPU
time counts only the servers. Needs root, and Debian's wrk and iproute2.
"""
import contextlib
import ctypes
import json
import os
import re
import subprocess
import sys
import threading
import time
from typing import Callable, Iterator, NamedTuple, Sequence

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
sys.path.append(os.path.dirname(os.path.abspath(__file__)))
import first_light as common  # noqa: E402
from servers import Server, agree  # noqa: E402
from drover import Agent, ApiError, BUILD, DROVER, job, task, wait_for  # noqa: E402

PAIRS = 7
CLIENTS = 10_000
CLONE_NEWNET = 0x40000000
SMALL = {"leader": "/v1/status/leader", "ten jobs": "/v1/jobs?per_page=10", "nodes (one)": "/v1/nodes",
         "a job": "/v1/job/done", "an allocation": "/v1/allocation/{}"}
LISTS = {"100 jobs": "/v1/jobs", "allocations of a job (100)": "/v1/job/done/allocations",
         "100 allocations": "/v1/allocations"}


class Run(NamedTuple):
    """Throughput and CPU cost of one wrk run."""
    rate: float  # requests per second
    cpu: float  # microseconds per request, summed over all servers


def row(what: str, pairs: Sequence[tuple[float, float]], promised: str = "-", digits: int = 0) -> None:
    ours, theirs = (common.median(side) for side in zip(*pairs))
    ratio = common.median([a / b for a, b in pairs])
    common.row(what, f"{ours:,.{digits}f} = {ratio:.2f} x", promised, f"{theirs:,.{digits}f}")


def wrk(agents: Sequence[Agent], path: str, connections: int, seconds: int, script: str = "") -> Run:
    """Sends load to the first agent with wrk, and measures the CPU time of all the agents."""
    pids = [agent.process.pid for agent in agents]
    before = common.cpu_seconds(pids)
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", agents[0].address + path]
    if script:
        command[1:1] = ["-s", script]
    out = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    if "Non-2xx" in out or "Socket errors" in out:
        raise RuntimeError(f"{path}: {out}")
    count = int(re.findall(r"(\d+) requests in", out)[0])
    return Run(float(re.findall(r"Requests/sec: +([\d.]+)", out)[0]), 1e6 * (common.cpu_seconds(pids) - before) / count)


def compare(what: str, ours: Callable[[], Run], theirs: Callable[[], Run], promised: str, pairs: int) -> None:
    runs = [(ours(), theirs()) for _ in range(pairs)]
    row(f"{what}, a second", [(a.rate, b.rate) for a, b in runs], promised)
    row("  CPU each, us", [(a.cpu, b.cpu) for a, b in runs])


# -- reads -------------------------------------------------------------------------------------------------------------

def fill(agent: Agent) -> str:
    """Registers 100 jobs, one of them with 100 allocations, and returns the ID of one allocation.

    The tasks exit at once, because running tasks would add to Nomad's measured CPU time."""
    for i in range(99):
        agent.run_job(job(f"waits-{i}", [task()], kind="batch") | {"ParameterizedJob": {"Payload": "optional"}})
    agent.run_job(job("done", [task(command="/bin/true", args=())], kind="batch", count=100))
    return str(agent.wait_status("done", "complete", 100, 300)[0]["ID"])


@contextlib.contextmanager
def populated_agent(program: str) -> Iterator[tuple[Agent, str]]:
    agent = Agent()
    agent.program = program
    with contextlib.ExitStack() as stack:
        stack.push(agent)
        agent.start(ready=False)
        agent.wait_ready(120)  # Nomad's node may register at its second try
        yield agent, fill(agent)


def reads(peer: str) -> None:
    with populated_agent(DROVER) as (ours, our_alloc), populated_agent(peer) as (theirs, their_alloc):
        for paths, promised in ((SMALL, ">= 1 x"), (LISTS, ">= 2 x")):
            for what, path in paths.items():
                for connections in (1, 8):
                    compare(f"{what}, {connections} at a time",
                            lambda: wrk([ours], path.format(our_alloc), connections, 1),
                            lambda: wrk([theirs], path.format(their_alloc), connections, 1), promised, PAIRS)


# -- three servers each ------------------------------------------------------------------------------------------------

@contextlib.contextmanager
def three_servers(program: str) -> Iterator[list[Server]]:
    servers = [Server(name) for name in ("a", "b", "c")]
    with contextlib.ExitStack() as stack:
        for server in servers:
            stack.push(server)
            server.program = program
            server.expect(3, servers)
            server.start(ready=False)
        agree(servers)
        yield servers


WRITER = """
local count, body = 0, [[%s]]
request = function()
  count = count + 1
  return wrk.format("PUT", "/v1/jobs", {["Content-Type"] = "application/json"}, (body:gsub("NAME", "%s-" .. count)))
end
"""


def writer(folder: str, waits: bool) -> str:
    """Writes a wrk script that registers a new job with each request. If `waits` is true, the jobs are parameterized,
    so they start no tasks."""
    one = job("NAME", [task()], kind="batch") | ({"ParameterizedJob": {"Payload": "optional"}} if waits else {})
    path = os.path.join(folder, "writer.lua")
    with open(path, "w", encoding="utf-8") as file:
        file.write(WRITER % (json.dumps({"Job": one}), time.monotonic_ns()))
    return path


def registers(peer: str) -> None:
    def run(servers: list[Server], waits: bool, connections: int) -> Run:
        first = agree(servers)
        return wrk([first, *(server for server in servers if server is not first)], "/", connections, 3,
                   writer(first.dir, waits))
    with three_servers(DROVER) as ours, three_servers(peer) as theirs:
        for waits, what in ((True, "parameterized jobs"), (False, "jobs to be placed")):
            for connections in (1, 32):
                compare(f"registers of {what}, {connections} at a time",
                        lambda: run(ours, waits, connections), lambda: run(theirs, waits, connections), ">= 3 x", 5)


def first_write(servers: list[Server], name: str) -> float:
    """Kills the leader, and returns the seconds until another server accepts a job."""
    leader = agree(servers)
    others = [server for server in servers if server is not leader]
    written: list[float] = []

    def retry_write(server: Server) -> None:
        while not written:
            try:
                server.run_job(job(name, [task()], kind="batch") | {"ParameterizedJob": {"Payload": "optional"}})
                written.append(time.monotonic())
            except (ApiError, OSError):
                time.sleep(0.005)
    threads = [threading.Thread(target=retry_write, args=(server,)) for server in others]
    begin = time.monotonic()
    leader.kill9()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    leader.start(ready=False)
    wait_for("the killed one is back", lambda: leader.knows(name))
    time.sleep(3)  # lets the restarted server stabilize
    return written[0] - begin


def failover(peer: str) -> None:
    with three_servers(DROVER) as ours, three_servers(peer) as theirs:
        times = [(first_write(ours, f"after-{i}"), first_write(theirs, f"after-{i}")) for i in range(7)]
    row("kill -9 of the leader to the first write, s", times, "<= 0.33 x", 2)


# -- clients -----------------------------------------------------------------------------------------------------------

def clients() -> None:
    """Measures one server's CPU and memory use with many simulated clients.

    Runs in a new network namespace, since each client needs a distinct server address to get its own connection."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["cmake", "--build", BUILD, "--target", "cluster_clients"], stdout=subprocess.DEVNULL, check=True)
    with Agent() as real:
        node = real.get("/v1/node/" + real.get("/v1/nodes")[0]["ID"])
    server = Server("a")
    with contextlib.ExitStack() as stack:
        stack.push(server)
        with open(server.config, encoding="utf-8") as file:
            text = file.read().replace('bind_addr = "127.0.0.1"', 'bind_addr = "0.0.0.0"')
        with open(server.config, "w", encoding="utf-8") as file:
            file.write(text)
        server.start(ready=False)
        wait_for("a leader", server.leader)
        pid = [server.process.pid]
        empty, cpu, begin = common.pss_kb(pid), common.cpu_seconds(pid), time.monotonic()
        command = [os.path.join(BUILD, "bench", "cluster_clients"), str(CLIENTS), str(server.rpc)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as simulator:
            assert simulator.stdin and simulator.stdout
            simulator.stdin.write(json.dumps(node))
            simulator.stdin.close()
            if simulator.stdout.readline() != "ready\n":
                raise RuntimeError("the clients are not known to the server")
            common.row(f"{CLIENTS:,} clients register, s", f"{time.monotonic() - begin:.0f}", "-", "-")
            used_before, begin = common.cpu_seconds(pid), time.monotonic()
            common.row("  CPU of the server each, ms", f"{1000 * (used_before - cpu) / CLIENTS:.2f}", "-", "-")
            time.sleep(120)
            busy = (common.cpu_seconds(pid) - used_before) / (time.monotonic() - begin)
            common.row("they heartbeat and poll: CPU of the server, % of a core", f"{100 * busy:.1f}", "100", "-")
            common.row("  its memory (PSS) for each, KB", f"{(common.pss_kb(pid) - empty) / CLIENTS:.1f}", "-", "-")
            simulator.kill()


def main() -> int:
    if len(sys.argv) < 2 or not os.access(sys.argv[1], os.X_OK):
        print(f"usage: {sys.argv[0]} NOMAD [reads] [registers] [failover] [clients]", file=sys.stderr)
        return 2
    peer = sys.argv.pop(1)
    # `clients` runs last because it moves this process into a new network namespace.
    common.ALL = {"reads": lambda: reads(peer), "registers": lambda: registers(peer),
                  "failover": lambda: failover(peer), "clients": clients}
    common.main()
    return 0


if __name__ == "__main__":
    sys.exit(main())
