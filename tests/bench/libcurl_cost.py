#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what linking the system's libcurl would add to the CLI's start and to the docker plugin's memory.

    tests/bench/libcurl_cost.py BUILD_DIR

Runs alternate between the plain binary and one with libcurl preloaded and initialized. No request is made.
"""
import os
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

PRELOAD = "void *curl_easy_init(void); __attribute__((constructor)) void init(void) { curl_easy_init(); }"
COOKIE = "e4327c2e01eabfd75a8a67adb114fb34a757d57eee7728d857a8cec6e91a7255"


def cli_cpu(build: str, env: dict[str, str]) -> dict[str, float]:
    quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    _, status, usage = os.wait4(os.posix_spawn(f"{build}/bin/drover", ["drover", "version"], env,
                                               file_actions=quiet), 0)
    assert status == 0
    return {"drover version, CPU ms": (usage.ru_utime + usage.ru_stime) * 1000}


def plugin_memory(build: str, env: dict[str, str]) -> dict[str, float]:
    with subprocess.Popen([f"{build}/lib/drover/plugins/drover-driver-docker"], env=env,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as plugin:
        assert plugin.stdout and plugin.stdout.readline(), "no handshake"
        rows = [line.split() for line in Path(f"/proc/{plugin.pid}/smaps_rollup").read_text().splitlines()]
        plugin.kill()
    return {f"docker plugin, {row[0][:-1]} MiB": int(row[1]) / 1024
            for row in rows if row[0] in ("Rss:", "Pss:", "Anonymous:")}


def main(build: str) -> None:
    samples: dict[tuple[str, str], list[float]] = defaultdict(list)
    with tempfile.TemporaryDirectory() as tmp:
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-l:libcurl.so.4", "-o", f"{tmp}/preload.so"],
                       input=PRELOAD, text=True, check=True)
        plain = {"NOMAD_PLUGIN_MAGIC_COOKIE": COOKIE, "PLUGIN_PROTOCOL_VERSIONS": "2", "PLUGIN_UNIX_SOCKET_DIR": tmp,
                 "DROVER_TASK_STATE_DIR": tmp}
        for measure, runs in ((cli_cpu, 100), (plugin_memory, 15)):
            for _ in range(runs):
                for variant, env in (("without", plain), ("with", plain | {"LD_PRELOAD": f"{tmp}/preload.so"})):
                    for name, value in measure(build, env).items():
                        samples[name, variant].append(value)
    for (name, variant), values in sorted(samples.items()):
        low, median, high = statistics.quantiles(values)
        print(f"{name}, {variant} libcurl: {median:.1f} (quartiles {low:.1f}, {high:.1f}; n={len(values)})")


if __name__ == "__main__":
    main(sys.argv[1])
