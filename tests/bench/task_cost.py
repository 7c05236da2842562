# SPDX-License-Identifier: Apache-2.0
"""Compares the overhead of the agent, of raw_exec tasks and of log collection with the peer's."""
import contextlib
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import Sequence

from drover import Agent, job, stat_fields, task, wait_for
from harness import (TICKS_PER_SECOND, Options, Results, Table, bench_program, compare, comparison_row, cpu_seconds,
                     kernel_kib, machine_cpu_seconds, own_cpu_seconds, percent_of_core, pss_kib, relocated_kib,
                     running_agent, seconds_until, stopped_agent, wait_until_idle)

SERVICES, BATCH_TASKS, LOAD_TASKS = 20, 200, 100
SETTLE_SECONDS = 15  # idle threads have exited by then, and new allocations count as healthy
IDLE_SECONDS = 120  # several rounds of the node's self-tests
SUPERVISORS = r"drover-shim|/\.shim|nomad (executor|logmon)"
LOG_COLLECTORS = r"drover-logd|nomad logmon"
GIB = 1 << 30
LOG_WRITES = {"64 KiB": (64 << 10, GIB), "4 KiB": (4 << 10, GIB), "100 bytes": (100, GIB // 4)}  # size and total


def find_processes(pattern: str) -> list[int]:
    """Searches the whole sandbox, because Nomad's processes are not in the agent's cgroups."""
    return [int(pid) for pid in subprocess.check_output(["pgrep", "--full", pattern], text=True).split()]


def measure_tasks(program: str) -> Results:
    with running_agent(program) as agent:
        os.sync()  # otherwise this run pays for the previous one's writes
        wait_until_idle(agent)
        before = machine_cpu_seconds()
        batch = job("batch", [task(command="/bin/true", args=())], kind="batch", count=BATCH_TASKS)
        seconds = seconds_until(agent, batch, "Complete", pause=0.02)
        cpu = machine_cpu_seconds() - before
        wait_until_idle(agent)
        starts = []
        for index in range(SERVICES):
            time.sleep(index / SERVICES / 2)  # Nomad reports on a timer, which back-to-back jobs would always just miss
            starts.append(seconds_until(agent, job(f"service-{index}", [task()]), "Running"))
        agent.stop_jobs()
    return {"Submission to running task, ms": median(starts) * 1000,
            "Short batch tasks per second": BATCH_TASKS / seconds,
            "CPU time per short batch task, ms": cpu * 1000 / BATCH_TASKS}


def tasks(options: Options) -> Table:
    yield options.comparison_header()
    yield from compare(measure_tasks, options.programs, options.rounds)


def measure_start(program: str) -> Results:
    with stopped_agent(program, dev=True) as agent:
        start = time.monotonic()
        agent.start(ready=False, env={"TMPDIR": agent.dir})  # Nomad leaves its temporary directories behind
        while not is_ready(agent):
            time.sleep(0.005)  # wait_for() backs off, which would round the result up
        return {"`-dev` agent, start to ready, ms": (time.monotonic() - start) * 1000}


def is_ready(agent: Agent) -> bool:
    assert agent.process.poll() is None, agent.log()
    try:
        return any(node["Status"] == "ready" for node in agent.get("/v1/nodes"))
    except OSError:
        return False


def seconds_to_reattach(agent: Agent) -> float:
    """Kills the agent, and returns the time from its restart until every task accepts a signal."""
    def send_signal(alloc_id: str) -> None:
        path, body = f"/v1/client/allocation/{alloc_id}/signal", {"Signal": "SIGCONT", "Task": "t"}
        wait_for("the task", lambda: agent.put(path, body) or True, every=0.002)

    alloc_ids = [alloc["ID"] for alloc in agent.allocs("load")]
    agent.kill9()
    start = time.monotonic()
    agent.start(ready=False)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(send_signal, alloc_ids))
    return time.monotonic() - start


def measure_agent(program: str) -> Results:
    def all_processes() -> list[int]:
        return find_processes(f"{SUPERVISORS}|drover-(logd|driver|device)|(drover|nomad) agent")

    with running_agent(program) as agent:
        seconds_until(agent, job("first", [task(command="/bin/true", args=())], kind="batch"), "Complete")
        for path in ("jobs", "job/first/allocations", "nodes", "evaluations"):
            agent.get(f"/v1/{path}")
        time.sleep(SETTLE_SECONDS)
        idle, private = pss_kib(all_processes()), pss_kib(all_processes(), "Pss_Anon")
        kernel_before = kernel_kib()
        start = seconds_until(agent, job("load", [task()], count=LOAD_TASKS), "Running", pause=0.01)
        time.sleep(SETTLE_SECONDS)
        everything, kernel = all_processes(), kernel_kib() - kernel_before
        results = {"Memory of all processes after one job, MiB": idle / 1024,
                   "Of that, private memory, MiB": private / 1024,
                   f"{LOAD_TASKS} tasks, submission to all running, s": start,
                   f"Total memory with {LOAD_TASKS} idle tasks, MiB": (pss_kib(everything) + kernel) / 1024,
                   "Of that, kernel memory, MiB": kernel / 1024,
                   "Of that, relocated program data, MiB": relocated_kib(everything) / 1024,
                   "CPU use with those tasks, % of a core": percent_of_core(everything, 5),
                   "Reattaching to those tasks after `kill -9` of the agent, s": seconds_to_reattach(agent)}
        agent.stop_jobs()
    return results


def agent_overhead(options: Options) -> Table:
    yield options.comparison_header()
    yield from compare(measure_start, options.programs, 3 * options.rounds)
    yield from compare(measure_agent, options.programs, options.rounds)


def idle_cpu(programs: Sequence[str]) -> list[float]:
    """Returns each agent's CPU use without tasks, in percent of a core. The agents run at the same time."""
    def seconds(pids: Sequence[int]) -> float:
        children = sum(int(ticks) for pid in pids for ticks in (stat_fields(pid) or [])[13:15]) / TICKS_PER_SECOND
        return children + own_cpu_seconds(pids)

    with contextlib.ExitStack() as stack:
        agents = [stack.enter_context(running_agent(program)) for program in programs]
        time.sleep(SETTLE_SECONDS)
        groups = [[agent.process.pid, *agent.processes()] for agent in agents]
        before = [seconds(pids) for pids in groups]
        time.sleep(IDLE_SECONDS)
        return [(seconds(pids) - start) * 100 / IDLE_SECONDS for pids, start in zip(groups, before)]


def idle(options: Options) -> Table:
    yield options.comparison_header()
    yield comparison_row("CPU use without tasks, % of a core",
                         [idle_cpu(options.programs) for _ in range(options.rounds)])


def measure_logs(program: str) -> Results:
    rates, costs = {}, {}
    with running_agent(program) as agent:
        for label, (size, total) in LOG_WRITES.items():
            result = Path(agent.dir, f"result-{size}")
            writer = task(command=bench_program("log_writer"), args=(str(total), str(size), str(result)))
            before = cpu_seconds(agent.find_processes(LOG_COLLECTORS))
            agent.run_job(job(f"writer-{size}", [writer], kind="batch", EphemeralDisk={"SizeMB": 300}))
            wait_for("the writer's result", lambda: result.read_text().endswith("\n"), every=0.05)
            collectors = find_processes(LOG_COLLECTORS)
            wait_for("empty pipes", lambda: percent_of_core(collectors, 0.5) < 1, every=0)
            written, seconds = map(float, result.read_text().split())
            rates[f"MiB/s, writes of {label}"] = written / seconds / (1 << 20)
            cpu = cpu_seconds(collectors) - before
            costs[f"Collector's CPU seconds per GiB, writes of {label}"] = cpu * GIB / total
            agent.stop_jobs()
    return rates | costs


def logs(options: Options) -> Table:
    yield options.comparison_header()
    yield from compare(measure_logs, options.programs, options.rounds)
