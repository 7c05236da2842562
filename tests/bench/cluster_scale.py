# SPDX-License-Identifier: Apache-2.0
"""Measures a server with simulated clients, and the scheduler alone."""
import contextlib
import json
import re
import subprocess
import tempfile
from pathlib import Path

from drover import wait_for
from harness import Options, Results, Table, bench_program, compare, percent_of_core, pss_kib, repeat, running_agent
from servers import Server

CLIENTS = 10_000
SCHEDULER_BENCH = "drover-bench-scheduler"
SCHEDULER_ARGUMENTS = ("--nodes 100", "--nodes 1000", "--nodes 10000", "--nodes 50000",
                       "--nodes 10000 --algorithm spread", "--nodes 1000 --spread rack", "--nodes 1000 --gpus 2",
                       "--nodes 1000 --count 10000 --groups 10", "--nodes 1000 --count 10000 --groups 1000",
                       "--nodes 1000 --count 10000 --groups 10000")


def run(program: str, arguments: str, pattern: str) -> list[float]:
    """Runs a program of bench/ or at an absolute path. Returns the numbers that the pattern finds in its last line."""
    line = subprocess.check_output([bench_program(program), *arguments.split()], text=True).splitlines()[-1]
    match = re.search(pattern, line)
    assert match, line
    return [float(group) for group in match.groups()]


def idle_clients() -> Results:
    with running_agent() as agent:
        node = agent.get("/v1/node/" + agent.get("/v1/nodes")[0]["ID"])
    with contextlib.ExitStack() as stack:
        server = stack.push(Server("a"))
        # Each client dials another loopback address, to get its own connection.
        config = Path(server.config)
        config.write_text(config.read_text().replace('bind_addr = "127.0.0.1"', 'bind_addr = "0.0.0.0"'))
        server.start(ready=False)
        wait_for("a leader", server.leader)
        pids = [server.process.pid]
        empty = pss_kib(pids)
        command = [bench_program("cluster_clients"), str(CLIENTS), str(server.rpc)]
        clients = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(clients.kill)
        assert clients.stdin and clients.stdout
        clients.stdin.write(json.dumps(node))
        clients.stdin.close()
        assert clients.stdout.readline() == "ready\n", "the clients did not register"
        cpu, memory = percent_of_core(pids, 120), pss_kib(pids) - empty
    return {f"{CLIENTS:,} clients that heartbeat and poll: CPU, % of a core": cpu,
            f"{CLIENTS:,} clients that heartbeat and poll: memory per client, KiB": memory / CLIENTS}


def start_allocations() -> Results:
    with tempfile.TemporaryDirectory() as directory:
        seconds, cpu, memory = run("server_bench", f"containers 6100 2000000 {directory}",
                                   r"after ([\d.]+) s: .* (\d+) s of CPU, (\d+) MB")
    return {"Starting two million allocations on 6,100 clients: time, s": seconds,
            "Starting two million allocations: CPU of server and clients, s": cpu,
            "Starting two million allocations: memory of server and clients, GiB": memory / 1024}


def start_server(directory: str) -> Results:
    seconds, memory = run("server_bench", f"start {directory}", r"started after ([\d.]+) s, .* (\d+) MB")
    return {"Server start from a snapshot of two million finished allocations: time, s": seconds,
            "Server start from that snapshot: memory, GiB": memory / 1024}


def upgrade_server() -> Results:
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([bench_program("server_bench"), "old-state", "1000", directory], check=True)
        seconds, = run("server_bench", f"start {directory}", r"first write answered after ([\d.]+) s")
    pause, = run("server_bench", "rise 1000", r"rose in ([\d.]+) s")
    return {"The same start with an upgrade from the first feature level: time to the first write, s": seconds,
            "Rise from the previous feature level with that state: pause of writes, s": pause}


def unblock_job() -> Results:
    return {f"Placing the next of {count:,} blocked batch jobs when capacity is freed: CPU, ms":
            run("server_bench", f"blocked {count}", r"([\d.]+) ms of CPU")[0] for count in (100, 10_000)}


def scale(options: Options) -> Table:
    yield "measurement", "result"
    yield from repeat(idle_clients, 1)
    yield from repeat(start_allocations, 1)
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([bench_program("server_bench"), "state", "1000", directory], check=True)
        yield from repeat(lambda: start_server(directory), options.rounds)
    yield from repeat(upgrade_server, 1)
    yield from repeat(unblock_job, options.rounds)


def placement_rates(program: str) -> Results:
    return {f"`{arguments}`": run(program, arguments, r"(\d+)/s")[0] for arguments in SCHEDULER_ARGUMENTS}


def scheduler(options: Options) -> Table:
    if options.peer_is_nomad:
        yield "`drover-bench-scheduler` arguments", "placements per second"
        yield from repeat(lambda: placement_rates(SCHEDULER_BENCH), options.rounds)
        return
    theirs = str(Path(options.peer).parents[1] / "bench" / SCHEDULER_BENCH)
    yield options.comparison_header()
    yield from compare(placement_rates, (SCHEDULER_BENCH, theirs), options.rounds)
