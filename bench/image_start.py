#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the cost of running a cached image under the oci driver, the docker driver and Nomad.

    tests/launcher/launch.py bench -- bench/image_start.py [ROUNDS]    (uses build/release)

CPU time is the whole machine's, from a job's submission until its container and network are gone, so the machine must
be otherwise idle. Each round starts the three setups in turn. The launcher keeps their bridges off the host.
"""
import contextlib
import os
import statistics
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import Any, Iterator

import first_light  # selects the build, and puts tests/support on the path
from dockerd import Dockerd
from drover import DROVER, Agent, job, task, wait_for
from image_builder import busybox_image
from image_registry import ImageRegistry
from require import require_program
from scenario import remove_nomad_cgroups

STARTS, RESIDENT_TASKS = 10, 50
PORTS = {"DynamicPorts": [{"Label": "http", "To": 80}]}
# The task's config and the group's networks.
NETWORKS: dict[str, tuple[dict[str, Any], list[dict[str, Any]]]] = {
    "host network": ({"network_mode": "host"}, []),
    "published port": ({"ports": ["http"]}, [PORTS]),
    "group bridge with a port": ({}, [{"Mode": "bridge", **PORTS}]),
}
SETUPS = [("drover", "oci"), ("drover", "docker"), ("nomad", "docker")]
CONFIG = """
client {
  cni_path = "/usr/lib/cni"
}
consul {
  auto_advertise   = false
  client_auto_join = false
  server_auto_join = false
}
"""
DOCKER = """
plugin "docker" {{
  config {{
    endpoint    = "unix://{socket}"
    infra_image = "{image}"
  }}
}}
"""


@contextlib.contextmanager
def running_agent(program: str, driver: str, registry: ImageRegistry, image: str) -> Iterator[Agent]:
    with contextlib.ExitStack() as stack:
        stack.callback(remove_nomad_cgroups, set())
        config = CONFIG
        if driver == "docker":
            config += DOCKER.format(socket=stack.enter_context(Dockerd(bridge="172.29.0.1/16")).socket, image=image)
        agent = Agent(config, env=registry.env)
        agent.program = DROVER if program == "drover" else require_program(program)
        stack.enter_context(agent)
        wait_for(driver, lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], driver))
        yield agent


def run_to_completion(agent: Agent, batch: dict[str, Any]) -> None:
    """Waits with blocking queries, because polling would charge a slower agent for more requests."""
    agent.run_job(batch)
    index = 0
    while True:
        summary = agent.get(f"/v1/job/{batch['ID']}/summary?index={index}")
        if summary["Summary"]["g"]["Complete"]:
            return
        if summary["Summary"]["g"]["Failed"]:
            sys.exit(f"the task failed: {agent.allocs(batch['ID'])[0]['TaskStates']}")
        index = summary["ModifyIndex"]


def cpu_per_start(agent: Agent, driver: str, image: str, network: str) -> float:
    """Returns milliseconds."""
    config, networks = NETWORKS[network]
    tasks = [task(driver=driver, Config={"image": image, "command": "/bin/true", **config})]

    def run(numbers: range) -> float:
        for number in numbers:
            run_to_completion(agent, job(f"{network.split()[0]}-{number}", tasks, kind="batch", Networks=networks,
                                         RestartPolicy={"Attempts": 0}))
        time.sleep(1)  # the kernel frees namespaces in the background
        return float(first_light.system_cpu_seconds())

    before = run(range(1))  # pulls the image and creates the bridge
    return (run(range(1, STARTS + 1)) - before) * 1000 / STARTS


def overhead_per_task(agent: Agent, image: str) -> tuple[float, float]:
    """Returns the PSS in KB and the threads that a running oci task adds to all of drover's processes."""
    def usage_after(name: str) -> tuple[int, int]:
        tasks = [task(driver="oci", Config={"image": image, "ports": ["http"]})]
        agent.run_job(job(name, tasks, count=RESIDENT_TASKS, Networks=[PORTS]))
        agent.wait_running(name, RESIDENT_TASKS)
        time.sleep(15)  # idle worker threads exit
        pids = [pid for pid in (agent.process.pid, *agent.processes())
                if Path(f"/proc/{pid}/comm").read_text() != "sleep\n"]
        return first_light.pss_kb(pids), sum(map(first_light.threads, pids))

    before, after = usage_after("first"), usage_after("rest")  # the first job fills the bounded thread pools
    for name in ("first", "rest"):
        agent.delete(f"/v1/job/{name}")
    wait_for("the tasks' end", lambda: all(a["ClientStatus"] == "complete" for a in agent.get("/v1/allocations")))
    return (after[0] - before[0]) / RESIDENT_TASKS, (after[1] - before[1]) / RESIDENT_TASKS


def main() -> None:
    if os.getppid() != 1:  # the launcher is the init process of its sandbox
        sys.exit(__doc__)
    times: dict[tuple[str, str, str], list[float]] = defaultdict(list)
    with ImageRegistry(password=False) as registry:
        image = registry.push("bench:1", busybox_image().extend(Cmd=["sleep", "3600"], StopSignal="SIGKILL"))
        for program, driver in SETUPS * int(sys.argv[1] if sys.argv[1:] else 3):
            print(f"{program} with {driver} ...", flush=True)
            with running_agent(program, driver, registry, image) as agent:
                for network in NETWORKS:
                    times[network, program, driver].append(cpu_per_start(agent, driver, image, network))
        for (network, program, driver), values in sorted(times.items()):
            ratios = [ours / theirs for ours, theirs in zip(values, times[network, "nomad", "docker"])]
            print(f"{network:25} {program:7} {driver:7} {statistics.median(values):5.0f} ms of CPU,"
                  f" {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) of Nomad's", flush=True)
        with running_agent("drover", "oci", registry, image) as agent:
            memory, threads = overhead_per_task(agent, image)
        print(f"per running oci task: {memory:.0f} KB, {threads:.2f} threads")


if __name__ == "__main__":
    main()
