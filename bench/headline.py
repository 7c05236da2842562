#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the README's figures for raw_exec tasks, alternating drover with Nomad or with another build of drover.

    tests/launcher/launch.py bench -- bench/headline.py [PAIRS [OTHER_PROGRAM]]    (uses build/release)

Both get the same configuration and jobs. CPU time is the whole machine's, so the machine must be otherwise idle.
"""
import contextlib
import os
import subprocess
import sys
import time
from statistics import median
from typing import Any

import first_light  # selects the build
from drover import DROVER, Agent, job, task, wait_for
from require import require_program
from scenario import remove_nomad_cgroups

SERVICES, BATCH_TASKS = 20, 200
SUPERVISORS = r"drover-shim|/\.shim|nomad (executor|logmon)"


def seconds_until(agent: Agent, submitted: dict[str, Any], status: str, count: int, every: float) -> float:
    """Submits a job, and waits with blocking queries, because polling would slow down the slower agent more."""
    start, index = time.monotonic(), 0
    agent.run_job(submitted)
    while True:
        summary = agent.get(f"/v1/job/{submitted['ID']}/summary?index={index}")
        if summary["Summary"]["g"][status] == count:
            return time.monotonic() - start
        if summary["Summary"]["g"]["Failed"]:
            sys.exit(f"a task failed:\n{agent.log()[-3000:]}")
        index = summary["ModifyIndex"]
        time.sleep(every)


def measure(program: str) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        stack.callback(remove_nomad_cgroups, set())
        agent = Agent()
        agent.program = program
        stack.enter_context(agent)
        os.sync()  # otherwise this run pays for the previous one's writes
        wait_for("an idle agent", lambda: first_light.still(agent))
        before = first_light.system_cpu_seconds()
        batch = job("batch", [task(command="/bin/true", args=())], kind="batch", count=BATCH_TASKS)
        seconds = seconds_until(agent, batch, "Complete", BATCH_TASKS, every=0.02)
        cpu = first_light.system_cpu_seconds() - before
        wait_for("an idle agent", lambda: first_light.still(agent))
        starts = []
        for number in range(SERVICES):
            time.sleep(number / SERVICES)  # Nomad reports on a timer, which back-to-back jobs would always just miss
            starts.append(seconds_until(agent, job(f"service-{number}", [task()]), "Running", 1, every=0))
        supervisors = subprocess.check_output(["pgrep", "--full", SUPERVISORS], text=True).split()
        memory = first_light.pss_kb(supervisors)
        print(f"{program}: {len(supervisors)} supervisor processes for {SERVICES} tasks", flush=True)
        agent.stop_jobs()
    return {"supervisor PSS per task, KB": memory / SERVICES, "submission to running, ms": median(starts) * 1000,
            "batch tasks per second": BATCH_TASKS / seconds, "CPU per batch task, ms": cpu * 1000 / BATCH_TASKS}


def spread(values: list[float]) -> str:
    return f"{median(values):.5g} ({min(values):.5g} to {max(values):.5g})"


def main() -> None:
    if os.getppid() != 1:  # the launcher is the init process of its sandbox
        sys.exit(__doc__)
    other = sys.argv[2] if sys.argv[2:] else require_program("nomad")
    pairs = [(measure(DROVER), measure(other)) for _ in range(int(sys.argv[1]) if sys.argv[1:] else 3)]
    for name in pairs[0][0]:
        ours, theirs = ([run[name] for run in side] for side in zip(*pairs))
        ratios = [a / b for a, b in zip(ours, theirs)]
        print(f"{name}: drover {spread(ours)}; other {spread(theirs)}; ratio {spread(ratios)}")


if __name__ == "__main__":
    main()
