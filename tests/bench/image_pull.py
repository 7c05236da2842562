# SPDX-License-Identifier: Apache-2.0
"""Compares the time to pull and start a large image under the oci driver, and under Nomad with dockerd.

Each run has a new agent and an empty store. Docker before version 23 cannot unpack zstd, so both of drover's results
are compared with the peer's for gzip.
"""
import gzip
import os
import random
import subprocess
import tempfile
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import Any

from container_cost import container_agent, peer_driver
from drover import DROVER, job, task
from image_builder import Entry, Image, busybox_image, digest, directory, file, layer
from image_registry import OCI, ImageRegistry
from harness import Options, Table, number, ratio, seconds_until
from require import require_program

LAYERS, IMAGE_BYTES = 10, 2 << 30


def filled_layer(position: int, size: int) -> bytes:
    """Returns a layer of machine code. As in an image with Python and CUDA, a few libraries take most of the space."""
    code = b"".join(Path(require_program(name)).read_bytes() for name in ("dockerd", "docker-registry", "runc"))
    chance = random.Random(position)
    sizes = [size // 5] * 4 + [16 << 10] * (size // 5 // (16 << 10))
    entries: list[Entry] = [directory("opt"), directory(f"opt/{position}")]
    for index, length in enumerate(sizes):
        if index % 50 == 0:
            entries.append(directory(f"opt/{position}/{index // 50}"))
        start = chance.randrange(len(code))
        content = code[start:start + length]
        while len(content) < length:
            content += code[:length - len(content)]
        entries.append(file(f"opt/{position}/{index // 50}/{index}", content))
    return layer(*entries)


def push_images(registry: ImageRegistry, copies: Path) -> None:
    """Pushes bench:gzip and bench:zstd, with one layer in memory at a time."""
    blobs: dict[str, list[dict[str, Any]]] = defaultdict(list)
    diff_ids = []
    for position in range(LAYERS):
        content = filled_layer(position, IMAGE_BYTES // (LAYERS - 1)) if position else busybox_image().layers[0]
        diff_ids.append(digest(content))
        packed = {"gzip": gzip.compress(content, 6),
                  "zstd": subprocess.check_output([require_program("zstd"), "-3", "-c"], input=content)}
        for method, data in packed.items():
            (copies / f"{position}.{method}").write_bytes(data)
            blobs[method].append(registry.push_blob("bench", data) | {"mediaType": f"{OCI}layer.v1.tar+{method}"})
    image = Image([], {"Cmd": ["/bin/sleep", "3600"], "StopSignal": "SIGKILL"}, diff_ids=diff_ids)
    config = registry.push_blob("bench", image.config_blob()) | {"mediaType": OCI + "config.v1+json"}
    for method, layers in blobs.items():
        registry.push_manifest(f"bench:{method}", {"schemaVersion": 2, "mediaType": OCI + "manifest.v1+json",
                                                   "config": config, "layers": layers})


def seconds_to_running(program: str, driver: str, registry: ImageRegistry, method: str) -> float:
    image = f"{registry.host}/bench:{method}"
    with container_agent(program, driver, registry, image) as agent:
        os.sync()
        tasks = [task(driver=driver, Config={"image": image, "network_mode": "host", "image_pull_timeout": "30m"})]
        seconds = seconds_until(agent, job("pull", tasks, RestartPolicy={"Attempts": 0, "Mode": "fail"}), "Running")
        agent.stop_jobs()
        return seconds


def seconds_to_untar(copies: Path, method: str) -> float:
    """Only decompresses and writes the layers, on all cores, with the same libraries that drover uses."""
    program = require_program("igzip" if method == "gzip" else "zstd")
    with tempfile.TemporaryDirectory() as target, ThreadPoolExecutor(os.cpu_count()) as pool:
        os.sync()
        start = time.monotonic()
        list(pool.map(lambda blob: subprocess.run(["tar", "-I", program, "-xf", blob, "-C", target], check=True),
                      copies.glob(f"*.{method}")))
        os.sync()
        return time.monotonic() - start


def pull(options: Options) -> Table:
    driver = peer_driver(options)
    yield "layers", "drover, oci", f"{options.peer_name}, {driver}", "ratio", "`tar` alone", "ratio to `tar`"
    ours: dict[str, list[float]] = {"gzip": [], "zstd": []}
    untar: dict[str, list[float]] = defaultdict(list)
    peer = []
    with ImageRegistry(password=False) as registry, tempfile.TemporaryDirectory() as copies:
        push_images(registry, Path(copies))
        for _ in range(options.rounds):
            peer.append(seconds_to_running(options.peer, driver, registry, "gzip"))
            for method, times in ours.items():
                times.append(seconds_to_running(DROVER, "oci", registry, method))
                untar[method].append(seconds_to_untar(Path(copies), method))
    for method, times in ours.items():
        yield (method, number(median(times)), number(median(peer)) if method == "gzip" else "", ratio(zip(times, peer)),
               number(median(untar[method])), ratio(zip(times, untar[method])))
