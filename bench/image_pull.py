#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the time to pull and start a large image under the oci driver, and under Nomad with dockerd.

    tests/launcher/launch.py --timeout 3600 bench -- bench/image_pull.py [ROUNDS [MIB]]    (uses build/release)

The image has ten layers, 2048 MiB unpacked by default, and comes from docker-registry on loopback with TLS. Each run
has a new agent and an empty store, and lasts from the job's submission until its task runs. CPU time is the whole
machine's, including the registry's, so the machine must be otherwise idle. Docker before version 23 cannot unpack
zstd, so both of drover's results are compared with Nomad's for gzip.
"""
import gzip
import os
import random
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import Any

import first_light  # selects the build, and puts tests/support on the path
from drover import job, task, wait_for
from image_builder import Entry, Image, busybox_image, digest, directory, file, layer
from image_registry import OCI, ImageRegistry
from image_start import running_agent
from require import require_program

LAYERS, MIB = 10, 1 << 20
SETUPS = [("drover", "oci", "gzip"), ("nomad", "docker", "gzip"), ("drover", "oci", "zstd")]


def filled_layer(number: int, size: int) -> bytes:
    """Returns a layer of machine code. As in an image with Python and CUDA, a few libraries take most of the space."""
    code = b"".join(Path(require_program(name)).read_bytes() for name in ("dockerd", "docker-registry", "runc"))
    chance = random.Random(number)
    sizes = [size // 5] * 4 + [16 << 10] * (size // 5 // (16 << 10))
    entries: list[Entry] = [directory("opt"), directory(f"opt/{number}")]
    for index, length in enumerate(sizes):
        if index % 50 == 0:
            entries.append(directory(f"opt/{number}/{index // 50}"))
        start = chance.randrange(len(code))
        content = code[start:start + length]
        while len(content) < length:
            content += code[:length - len(content)]
        entries.append(file(f"opt/{number}/{index // 50}/{index}", content))
    return layer(*entries)


def push_images(registry: ImageRegistry, size: int) -> None:
    """Pushes bench:gzip and bench:zstd, with one layer in memory at a time."""
    blobs: dict[str, list[dict[str, Any]]] = defaultdict(list)
    diff_ids = []
    for number in range(LAYERS):
        content = filled_layer(number, size // (LAYERS - 1)) if number else busybox_image().layers[0]
        diff_ids.append(digest(content))
        packed = {"gzip": gzip.compress(content, 6),
                  "zstd": subprocess.check_output([require_program("zstd"), "-3", "-c"], input=content)}
        for method, data in packed.items():
            blobs[method].append(registry.push_blob("bench", data) | {"mediaType": f"{OCI}layer.v1.tar+{method}"})
    image = Image([], {"Cmd": ["/bin/sleep", "3600"], "StopSignal": "SIGKILL"}, diff_ids=diff_ids)
    config = registry.push_blob("bench", image.config_blob()) | {"mediaType": OCI + "config.v1+json"}
    for method, layers in blobs.items():
        registry.push_manifest(f"bench:{method}", {"schemaVersion": 2, "mediaType": OCI + "manifest.v1+json",
                                                   "config": config, "layers": layers})
        print(f"{method}: {sum(blob['size'] for blob in layers) / MIB:.0f} MiB to download", flush=True)


def time_to_running(program: str, driver: str, registry: ImageRegistry, image: str) -> tuple[float, float]:
    """Returns the elapsed time and the CPU time, in seconds."""
    with running_agent(program, driver, registry, image) as agent:
        os.sync()
        config = {"image": image, "network_mode": "host", "image_pull_timeout": "30m"}
        began, cpu = time.monotonic(), first_light.system_cpu_seconds()
        agent.run_job(job("pull", [task(driver=driver, Config=config)], RestartPolicy={"Attempts": 0, "Mode": "fail"}))
        index = 0
        while not (summary := agent.get(f"/v1/job/pull/summary?index={index}&wait=5s"))["Summary"]["g"]["Running"]:
            if summary["Summary"]["g"]["Failed"]:
                sys.exit(f"the task failed: {agent.allocs('pull')[0]['TaskStates']}")
            index = summary["ModifyIndex"]
        result = time.monotonic() - began, first_light.system_cpu_seconds() - cpu
        agent.delete("/v1/job/pull")
        wait_for("the task's end", lambda: agent.allocs("pull")[0]["ClientStatus"] == "complete")
        return result


def main() -> None:
    if os.getppid() != 1:  # the launcher is the init process of its sandbox
        sys.exit(__doc__)
    rounds, size = int(sys.argv[1] if sys.argv[1:] else 3), int(sys.argv[2] if sys.argv[2:] else 2048) * MIB
    results: dict[tuple[str, str, str], list[tuple[float, float]]] = defaultdict(list)
    with ImageRegistry(password=False) as registry:
        push_images(registry, size)
        for program, driver, method in SETUPS * rounds:
            print(f"{program} with {driver}, {method} ...", flush=True)
            results[program, driver, method].append(
                time_to_running(program, driver, registry, f"{registry.host}/bench:{method}"))
    for (program, driver, method), runs in results.items():
        elapsed, cpu = (statistics.median(values) for values in zip(*runs))
        ratios = [ours[0] / theirs[0] for ours, theirs in zip(runs, results["nomad", "docker", "gzip"])]
        print(f"{program:7} {driver:7} {method}: {elapsed:5.1f} s, {statistics.median(ratios):.2f}"
              f" ({min(ratios):.2f} to {max(ratios):.2f}) of Nomad's; {cpu:5.1f} s of CPU")


if __name__ == "__main__":
    main()
