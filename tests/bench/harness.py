# SPDX-License-Identifier: Apache-2.0
"""What the benchmarks share: agents, CPU and memory readings, alternating runs, and the formatting of results."""
import contextlib
import math
import os
import re
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from typing import Any, Callable, Iterable, Iterator, NamedTuple, Sequence, TypeVar

from drover import BUILD, DROVER, Agent, stat_fields, wait_for
from scenario import remove_nomad_cgroups

Row = Sequence[str]
Table = Iterator[Row]  # the first row is the header
Results = dict[str, float]  # the results of one run, by row label
Side = TypeVar("Side")

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
# Keeps Nomad from retrying a Consul that is not there.
NO_CONSUL = """
consul {
  auto_advertise   = false
  client_auto_join = false
  server_auto_join = false
}
"""


class Options(NamedTuple):
    peer: str  # the path of the program that drover is compared with
    rounds: int

    @property
    def programs(self) -> tuple[str, str]:
        return DROVER, self.peer

    @property
    def peer_is_nomad(self) -> bool:
        return self.peer_name.startswith("Nomad")

    @property
    def peer_name(self) -> str:
        """Returns the peer's name and version, such as "Nomad 1.11.3"."""
        name, version = subprocess.check_output([self.peer, "version"], text=True).split()[:2]
        return f"{name} {version.removeprefix('v')}"

    def comparison_header(self) -> Row:
        return "measurement", "drover", self.peer_name, "ratio"


def number(value: float) -> str:
    """Rounds to three significant digits, or two below 10."""
    if value in (0, 1):
        return f"{value:.0f}"
    value = float(f"{value:.3g}" if value >= 10 else f"{value:.2g}")
    decimals = (2 if value >= 10 else 1) - math.floor(math.log10(value))
    return f"{value:,.{max(0, decimals)}f}"


def spread(values: Sequence[float], format_value: Callable[[float], str] = number) -> str:
    """Returns the median, followed by the range unless all values round to the same text."""
    low, middle, high = map(format_value, (min(values), median(values), max(values)))
    return middle if low == high else f"{middle} ({low} to {high})"


def ratio(pairs: Iterable[Sequence[float]]) -> str:
    return spread([first / second for first, second in pairs],
                  lambda value: f"{value:.2f}" if 0.1 <= value < 3 else number(value))


def comparison_row(label: str, pairs: Sequence[Sequence[float]]) -> Row:
    ours, theirs = zip(*pairs)
    return label, number(median(ours)), number(median(theirs)), ratio(pairs) if min(theirs) > 0 else ""


def compare(measure: Callable[[Side], Results], sides: Sequence[Side], rounds: int) -> Table:
    """Measures two sides in turn, and yields a row for each result. Each side goes first in every other round."""
    runs = []
    for index in range(rounds):
        order = -1 if index % 2 else 1
        runs.append([measure(side) for side in sides[::order]][::order])
    for label in runs[0][0]:
        yield comparison_row(label, [(ours[label], theirs[label]) for ours, theirs in runs])


def repeat(measure: Callable[[], Results], rounds: int) -> Table:
    runs = [measure() for _ in range(rounds)]
    for label in runs[0]:
        yield label, spread([run[label] for run in runs])


def pss_kib(pids: Iterable[int], field: str = "Pss") -> int:
    total = 0
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
            total += sum(int(line.split()[1]) for line in lines if line.startswith(field + ":"))
    return total


def relocated_kib(pids: Iterable[int]) -> int:
    """Returns the private copies of read-only file pages. The loader writes them in position-independent code."""
    pattern = re.compile(r" r--p [^\n]* /.*?^Anonymous: +(\d+)", re.S | re.M)
    return sum(int(size) for pid in pids for size in pattern.findall(Path(f"/proc/{pid}/smaps").read_text()))


def kernel_kib() -> int:
    """Returns the whole machine's kernel memory that cannot be reclaimed."""
    fields = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    return sum(int(fields[name + ":"]) for name in ("SUnreclaim", "KernelStack", "PageTables", "Percpu"))


def cpu_seconds(pids: Iterable[int]) -> float:
    """Returns the CPU time of the processes and of the children that they have waited for."""
    return sum(int(ticks) for pid in pids for ticks in (stat_fields(pid) or [])[11:15]) / TICKS_PER_SECOND


def machine_cpu_seconds() -> float:
    """Returns the whole machine's CPU time, except for this script's and what the hypervisor took."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / TICKS_PER_SECOND - time.process_time()


def own_cpu_seconds(pids: Iterable[int]) -> float:
    """Returns the exact CPU time of the processes, without their children's. Ticks are too coarse for idle ones."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)  # the clock IDs of clock_getcpuclockid(3)


def percent_of_core(pids: Sequence[int], seconds: float) -> float:
    """Returns the CPU use of the processes over the coming period."""
    before = own_cpu_seconds(pids)
    time.sleep(seconds)
    return (own_cpu_seconds(pids) - before) * 100 / seconds


def wait_until_idle(agent: Agent) -> None:
    wait_for("an idle agent", lambda: percent_of_core([agent.process.pid], 1) <= 3, every=0)


def seconds_until(agent: Agent, submitted: dict[str, Any], status: str, pause: float = 0) -> float:
    """Submits a job, and returns the time until all its allocations have the status.

    Uses blocking queries, because polling would charge a slower agent for more requests."""
    start, index = time.monotonic(), 0
    agent.run_job(submitted)
    while True:
        summary = agent.get(f"/v1/job/{submitted['ID']}/summary?index={index}&wait=10s")
        if summary["Summary"]["g"][status] == submitted["TaskGroups"][0]["Count"]:
            return time.monotonic() - start
        if summary["Summary"]["g"]["Failed"]:
            sys.exit(f"a task failed: {[alloc['TaskStates'] for alloc in agent.allocs(submitted['ID'])][:3]}")
        index = summary["ModifyIndex"]
        time.sleep(pause)


@contextlib.contextmanager
def stopped_agent(program: str = DROVER, config: str = "", **settings: Any) -> Iterator[Agent]:
    """Yields an agent that has not been started, and afterwards removes everything that it left."""
    agent = Agent(NO_CONSUL + config, **settings)
    agent.program = program
    with contextlib.ExitStack() as stack:
        stack.callback(remove_nomad_cgroups, set())
        stack.push(agent)
        yield agent


@contextlib.contextmanager
def running_agent(program: str = DROVER, config: str = "", **settings: Any) -> Iterator[Agent]:
    with stopped_agent(program, config, **settings) as agent:
        yield agent.start()


def bench_program(name: str) -> str:
    return os.path.join(BUILD, "bench", name)
