# SPDX-License-Identifier: Apache-2.0
"""Summarizes the tables of docs/reference/performance.md for the README. It measures nothing itself."""
from pathlib import Path
from typing import NamedTuple

from container_cost import ELAPSED
from harness import Options, Table

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/performance.md"


class Source(NamedTuple):
    title: str
    row: str  # the start of the row's label
    unit: str
    peer: str = "Nomad"
    peer_column: int = 2


SOURCES = (
    Source("Total memory with 100 idle tasks", "Total memory with 100", "MiB"),
    Source("Starting a container from a cached image", ELAPSED, "ms", "Nomad with Docker", 3),
    Source("Pulling and starting a 2 GiB image", "gzip", "s", "Nomad with Docker"),
    Source("Short tasks without isolation", "Short batch tasks per second", "per second"),
    Source("Failover after the leader's crash", "From `kill -9` of the leader", "s"),
    Source("An array of 1,000 trivial trials, isolated", "Array of 1,000", "s", "Slurm with cgroups"),
)


def verdict(ours: float, theirs: float, unit: str) -> str:
    gain = ours / theirs if unit == "per second" else theirs / ours
    better, worse = ("smaller", "larger") if unit == "MiB" else ("faster", "slower")
    factor = max(gain, 1 / gain)
    return f"{factor:.{0 if factor >= 10 else 1}f} times {better if gain >= 1 else worse}"


def summary(_: Options) -> Table:
    rows = [line.strip("| ").split(" | ") for line in PAGE.read_text().splitlines() if line.startswith("| ")]
    yield "measurement", "drover", "compared with", "drover is"
    for source in SOURCES:
        [row] = (row for row in rows if row[0].startswith(source.row))
        ours, theirs = row[1], row[source.peer_column]
        yield (source.title, f"{ours} {source.unit}", f"{source.peer}: {theirs} {source.unit}",
               verdict(float(ours.replace(",", "")), float(theirs.replace(",", "")), source.unit))
