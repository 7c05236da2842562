# SPDX-License-Identifier: Apache-2.0
"""Measures the whole machine's CPU time for running a cached image, from submission until the container is gone."""
import contextlib
import itertools
import time
from statistics import median
from typing import Any, Iterator

from dockerd import Dockerd
from drover import DROVER, Agent, job, task, wait_for
from image_builder import busybox_image
from image_registry import ImageRegistry
from harness import Options, Table, machine_cpu_seconds, number, ratio, running_agent, seconds_until

STARTS = 10
PORTS = {"DynamicPorts": [{"Label": "http", "To": 80}]}
BRIDGE = "The group's bridge, with a published port"
ELAPSED = "The same bridge: elapsed time from submission to running"
# The task's config and the group's networks.
NETWORKS: dict[str, tuple[dict[str, Any], list[dict[str, Any]]]] = {
    "Host": ({"network_mode": "host"}, []),
    "The task's own, with a published port": ({"ports": ["http"]}, [PORTS]),
    BRIDGE: ({}, [{"Mode": "bridge", **PORTS}]),
}
CNI = 'client {\n  cni_path = "/usr/lib/cni"\n}\n'
DOCKER = """
plugin "docker" {{
  config {{
    endpoint    = "unix://{socket}"
    infra_image = "{image}"
  }}
}}
"""
JOB_NUMBERS = itertools.count()


@contextlib.contextmanager
def container_agent(program: str, driver: str, registry: ImageRegistry, image: str) -> Iterator[Agent]:
    with contextlib.ExitStack() as stack:
        config = CNI
        if driver == "docker":
            config += DOCKER.format(socket=stack.enter_context(Dockerd(bridge="172.29.0.1/16")).socket, image=image)
        agent = stack.enter_context(running_agent(program, config, env=registry.env))
        wait_for(driver, lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], driver))
        yield agent


def peer_driver(options: Options) -> str:
    return "docker" if options.peer_is_nomad else "oci"


def cpu_per_start(agent: Agent, driver: str, image: str, network: str, collect: bool = False) -> float:
    """Returns milliseconds. With `collect`, that includes the removal of the allocation's directory."""
    config, networks = NETWORKS[network]
    tasks = [task(driver=driver, Config={"image": image, "command": "/bin/true", **config})]

    def run(count: int) -> float:
        for _ in range(count):
            seconds_until(agent, job(f"job-{next(JOB_NUMBERS)}", tasks, kind="batch", Networks=networks,
                                     EphemeralDisk={"SizeMB": 300}, RestartPolicy={"Attempts": 0}), "Complete")
        if collect:
            agent.put("/v1/client/gc")
        time.sleep(1)  # the kernel frees namespaces in the background
        return machine_cpu_seconds()

    before = run(1)  # pulls the image and creates the bridge
    return (run(STARTS) - before) * 1000 / STARTS


def start_ms(agent: Agent, driver: str, image: str) -> float:
    tasks = [task(driver=driver, Config={"image": image})]
    times = []
    for index in range(5):
        time.sleep(index / 10)  # Nomad reports on a timer, which back-to-back jobs would always just miss
        service = job(f"job-{next(JOB_NUMBERS)}", tasks, Networks=NETWORKS[BRIDGE][1], EphemeralDisk={"SizeMB": 300})
        times.append(seconds_until(agent, service, "Running"))
    agent.stop_jobs()
    return median(times) * 1000


def starts(options: Options) -> Table:
    setups = [(DROVER, "oci"), (DROVER, "docker"), (options.peer, peer_driver(options))]
    yield "network", "drover, oci", "drover, docker", f"{options.peer_name}, {setups[2][1]}", "ratio of oci"
    times: dict[str, list[list[float]]] = {network: [[] for _ in setups] for network in (*NETWORKS, ELAPSED)}
    with ImageRegistry(password=False) as registry:
        image = registry.push("bench:1", busybox_image().extend(Cmd=["sleep", "3600"], StopSignal="SIGKILL"))
        for column, (program, driver) in list(enumerate(setups)) * options.rounds:
            with container_agent(program, driver, registry, image) as agent:
                for network in NETWORKS:
                    times[network][column].append(cpu_per_start(agent, driver, image, network))
                times[ELAPSED][column].append(start_ms(agent, driver, image))
    for network, columns in times.items():
        yield network, *(number(median(column)) for column in columns), ratio(zip(columns[0], columns[2]))


def isolation(options: Options) -> Table:
    levels = "restricted", "privileged"
    yield "measurement", *(f"`{level}`" for level in levels), "ratio"
    with ImageRegistry(password=False) as registry:
        image = registry.push("bench:1", busybox_image())
        with container_agent(DROVER, "oci", registry, image) as agent:
            def measure(level: str) -> float:
                agent.put("/v1/namespace", {"Name": "default", "Isolation": level})
                return cpu_per_start(agent, "oci", image, BRIDGE, collect=True)

            pairs = [[measure(level) for level in levels] for _ in range(options.rounds)]
    yield "CPU time per container, ms", *(number(median(column)) for column in zip(*pairs)), ratio(pairs)
