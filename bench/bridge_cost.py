#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the CPU time to create and remove a bridge network with one published port.

    tests/launcher/launch.py bridge -- bench/bridge_cost.py [RUNNING...]

Alternates batch jobs on the host's network and on the bridge, next to RUNNING other bridge allocations (default: 0 and
200), and reports the difference. Counts the agent and the programs that it runs, but not kernel threads.
"""
import sys

from first_light import Agent, cpu_seconds, job, median, task, wait_for

ROUNDS, JOBS = 9, 10


def network(mode: str) -> list[dict[str, object]]:
    return [{"Mode": mode, "DynamicPorts": [{"Label": "www"}]}]


def cost_ms(agent: Agent, mode: str, prefix: str) -> float:
    before = cpu_seconds([agent.process.pid])
    for name in (f"{prefix}-{mode}-{i}" for i in range(JOBS)):
        agent.run_job(dict(job(name, [task(command="/bin/true", args=[])], Networks=network(mode)), Type="batch"))
        # Poll rarely, so that slower jobs are not charged for more requests.
        wait_for(name, lambda: [one["ClientStatus"] for one in agent.allocs(name)] == ["complete"], every=0.3)
    return float(cpu_seconds([agent.process.pid]) - before) * 1000 / JOBS


def main() -> None:
    with Agent("client { gc_max_allocs = 10000 }") as agent:
        for running in map(int, sys.argv[1:] or ("0", "200")):
            if running:
                agent.run_job(job("load", [task()], count=running, Networks=network("bridge")))
                wait_for("the load", lambda: agent.get("/v1/job/load/summary")["Summary"]["g"]["Running"] == running,
                         600, every=1)
            costs = [cost_ms(agent, "bridge", f"{running}-{i}") - cost_ms(agent, "host", f"{running}-{i}")
                     for i in range(ROUNDS)]
            print(f"{running} running: {median(costs):.0f} ms ({min(costs):.0f} to {max(costs):.0f})", flush=True)


if __name__ == "__main__":
    main()
