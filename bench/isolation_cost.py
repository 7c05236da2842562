# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time of a container start at isolation levels restricted and privileged.

    tests/launcher/launch.py bench -- python3 bench/isolation_cost.py [ROUNDS]    (uses build/release)

The method is that of image_start.py. Both levels run the same job, on a group bridge with one port.
"""
import os
import statistics
import sys
import time

import first_light  # selects the build, and puts tests/support on the path
from drover import Agent, job, task
from image_builder import busybox_image
from image_registry import ImageRegistry
from image_start import NETWORKS, STARTS, run_to_completion, running_agent

LEVELS = ("privileged", "restricted")


def cpu_per_start(agent: Agent, image: str, level: str, name: str) -> float:
    """Returns milliseconds, including the allocation's removal."""
    agent.put("/v1/namespace", {"Name": "default", "Isolation": level})
    tasks = [task(driver="oci", Config={"image": image, "command": "/bin/true"})]
    before = first_light.system_cpu_seconds()
    for number in range(STARTS):
        run_to_completion(agent, job(f"{level}-{name}-{number}", tasks, kind="batch", EphemeralDisk={"SizeMB": 300},
                                     Networks=NETWORKS["group bridge with a port"][1], RestartPolicy={"Attempts": 0}))
    agent.put("/v1/client/gc")
    time.sleep(1)  # the kernel frees namespaces in the background
    return float(first_light.system_cpu_seconds() - before) * 1000 / STARTS


def main() -> None:
    if os.getppid() != 1:  # the launcher is the init process of its sandbox
        sys.exit(__doc__)
    with ImageRegistry(password=False) as registry:
        image = registry.push("bench:1", busybox_image())
        with running_agent("drover", "oci", registry, image) as agent:
            rounds = [[cpu_per_start(agent, image, level, str(number)) for level in LEVELS]
                      for number in range(1 + int(sys.argv[1] if sys.argv[1:] else 5))][1:]  # the first one warms up
    for level, times in zip(LEVELS, zip(*rounds)):
        print(f"{level:10} {statistics.median(times):4.0f} ms of CPU")
    ratios = [restricted / privileged for privileged, restricted in rounds]
    print(f"ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
