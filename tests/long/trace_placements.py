#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Replays GPU cluster traces on a real server, verifies each placement, and prints the GPU allocation reached.

DROVER_TRACES names a directory with openb-nodes.csv and task lists named openb-VARIANT.csv. Tasks arrive in random
order until they request 130 % of the GPU capacity, and none ends (Weng et al., USENIX ATC 2023).
"""
import argparse
import collections
import contextlib
import os
import random
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
from drover import Agent, Failure, wait_for  # noqa: E402
from openb import WHOLE_GPU, Node, Task, TraceError, read_nodes, read_tasks  # noqa: E402
from require import require  # noqa: E402
from steps import launch  # noqa: E402
from trace_cluster import SERVER_CONFIG, assigned_gpus, register_node, schedule  # noqa: E402

DEMAND = 1.3
MIN_CPU_MHZ, MIN_MEMORY_MIB = 1, 10  # the smallest valid request; the trace has tasks that request 0


class Capacity:
    """A node's free resources, computed from the trace and independent of the server's accounting."""

    def __init__(self, node: Node) -> None:
        self.cpu_milli, self.memory_mib, self.model = node.cpu_milli, node.memory_mib, node.model
        self.gpu_milli = [WHOLE_GPU] * node.gpus

    def usable_gpus(self, task: Task) -> set[int]:
        if task.models and self.model not in task.models:
            return set()
        return {gpu for gpu, free in enumerate(self.gpu_milli) if free >= task.gpu_milli}

    def fits(self, task: Task) -> bool:
        return (task.cpu_milli <= self.cpu_milli and task.memory_mib <= self.memory_mib
                and task.gpus <= len(self.usable_gpus(task)))

    def allocate(self, task: Task, gpus: list[int]) -> None:
        if not (self.fits(task) and task.gpus == len(gpus) == len(self.usable_gpus(task) & set(gpus))):
            raise Failure(f"{task} was given GPUs {gpus} on a node with free capacity {vars(self)}")
        self.cpu_milli -= task.cpu_milli
        self.memory_mib -= task.memory_mib
        for gpu in gpus:
            self.gpu_milli[gpu] -= task.gpu_milli


def draw_jobs(tasks: list[Task], gpu_milli: float, rng: random.Random) -> dict[str, Task]:
    """Draws random tasks until their GPU requests add up to `gpu_milli`. No task repeats before all have been drawn."""
    shuffled = rng.sample(tasks, len(tasks))
    jobs: dict[str, Task] = {}
    while gpu_milli > 0:
        task = shuffled.pop() if shuffled else rng.choice(tasks)
        jobs[f"task-{len(jobs)}"] = task._replace(cpu_milli=max(task.cpu_milli, MIN_CPU_MHZ),
                                                  memory_mib=max(task.memory_mib, MIN_MEMORY_MIB))
        gpu_milli -= task.gpus * task.gpu_milli
    return jobs


def verify(nodes: dict[str, Node], jobs: dict[str, Task], allocs: list[dict[str, Any]], blocked: list[str]) -> None:
    """Checks that each job is either placed once, within its node's capacity, or blocked because it fits on no node."""
    outcomes = collections.Counter([alloc["JobID"] for alloc in allocs] + blocked)
    for job_id in jobs:
        if outcomes[job_id] != 1:
            raise Failure(f"{job_id} has {outcomes[job_id]} allocations and blocked evaluations, expected 1")
    free = {node_id: Capacity(node) for node_id, node in nodes.items()}
    for alloc in allocs:
        if alloc["DesiredStatus"] != "run":
            raise Failure(f"{alloc['JobID']} has desired status {alloc['DesiredStatus']}, expected run")
        free[alloc["NodeID"]].allocate(jobs[alloc["JobID"]], assigned_gpus(alloc))
    for task in {jobs[job_id] for job_id in blocked}:
        for capacity in free.values():
            if capacity.fits(task):
                raise Failure(f"{task} is blocked, but fits on a node with free capacity {vars(capacity)}")


def replay(variant: str, nodes: list[Node], tasks: list[Task], rng: random.Random) -> None:
    gpus = sum(node.gpus for node in nodes)
    jobs = draw_jobs(tasks, DEMAND * gpus * WHOLE_GPU, rng)
    print(f"{variant}: {len(jobs)} tasks for {len(nodes)} nodes with {gpus} GPUs", flush=True)
    server = Agent(client=False, extra=SERVER_CONFIG)
    with contextlib.ExitStack() as cleanup:
        cleanup.push(server)
        server.start(ready=False)
        wait_for("a leader", lambda: server.get("/v1/status/leader"))
        registered = {register_node(server, node): node for node in nodes}
        for count, (job_id, task) in enumerate(jobs.items(), 1):
            schedule(server, job_id, task)
            if count % 500 == 0:
                print(f"{variant}: submitted {count}", flush=True)
        allocs = server.get("/v1/allocations?resources=true", timeout=None)
        blocked = [evaluation["JobID"] for evaluation in server.get("/v1/evaluations?status=blocked", timeout=None)]
    verify(registered, jobs, allocs, blocked)
    placed = [jobs[alloc["JobID"]] for alloc in allocs]
    allocated = sum(task.gpus * task.gpu_milli for task in placed) / (gpus * WHOLE_GPU)
    print(f"{variant}: {len(placed)} placed, {len(blocked)} blocked, {allocated:.1%} of GPU capacity allocated")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=100, help="size of the node sample, 0 for all (default: 100)")
    parser.add_argument("--seed", type=int, default=1, help="selects the nodes and the order of tasks")
    parser.add_argument("--launched", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("variants", nargs="*", metavar="VARIANT", help="default: all in the directory")
    args = parser.parse_args()
    if args.nodes < 0:
        parser.error(f"--nodes is {args.nodes}, expected 0 or more")
    if not args.launched:
        return (launch("trace_checks", Path(__file__).with_name("trace_checks_test.py"))
                or launch("traces", "-u", __file__, "--launched", *sys.argv[1:]))
    require(os.environ.get("DROVER_TRACES"), "DROVER_TRACES is not set")
    directory = Path(os.environ["DROVER_TRACES"])
    nodes = read_nodes(directory / "openb-nodes.csv")
    available = {path.stem.removeprefix("openb-") for path in directory.glob("openb-*.csv")} - {"nodes"}
    traces = {name: read_tasks(directory / f"openb-{name}.csv") for name in args.variants or sorted(available)}
    if not traces:
        raise TraceError(f"{directory}: found no task list, expected files named openb-VARIANT.csv")
    for variant, tasks in traces.items():
        rng = random.Random(args.seed)
        replay(variant, rng.sample(nodes, min(args.nodes or len(nodes), len(nodes))), tasks, rng)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except TraceError as error:
        sys.exit(str(error))
