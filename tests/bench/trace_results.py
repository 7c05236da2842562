# SPDX-License-Identifier: Apache-2.0
"""Replays public GPU cluster traces with `drover sim`. The results do not depend on the machine."""
import csv
import json
import os
import tempfile
from collections import Counter
from pathlib import Path
from statistics import mean
from typing import Any

from harness import Options, Table, number
from require import require
from traces import FGD, SEEDS, SMALL_TEAMS, simulate

GUARANTEE_DAYS = 20  # the replay slows to a crawl on the 27th day, when the queue is long
POLICIES = "Random", "DotProd", "Clustering", "Packing", "BestFit"
# Each variant's description, and the results that Weng et al. (USENIX ATC 2023) published for POLICIES.
VARIANTS = {
    "default": ("as recorded", 87.5, 90.9, 91.9, 92.0, 93.1),
    "gpushare100": ("all GPU tasks share GPUs", 79.4, 82.4, 82.7, 82.6, 85.0),
    "multigpu50": ("more multi-GPU tasks", 90.3, 94.9, 95.8, 96.2, 95.7),
    "gpuspec33": ("a third require certain models", 86.5, 89.1, 92.1, 93.2, 93.1),
    "cpu250": ("a quarter need no GPU", 80.4, 83.8, 88.0, 88.3, 91.5),
}


def trace(name: str) -> Path:
    require(os.environ.get("DROVER_TRACES"), "DROVER_TRACES is not set")
    return Path(os.environ["DROVER_TRACES"], f"{name}.csv")


def packing(_: Options) -> Table:
    yield "variant", *POLICIES, "FGD", "drover"
    for variant, (description, *published) in VARIANTS.items():
        ours = mean(simulate("-node-file", trace("openb-nodes"), "-task-file", trace(f"openb-{variant}"), "-fill", 130,
                             "-seed", seed)["GPUAllocatedPercent"] for seed in SEEDS)
        yield f"`{variant}`: {description}", *(f"{value:.1f}" for value in (*published, FGD[variant], ours))


def waits(_: Options) -> Table:
    def cell(hours: Any) -> str:
        return " / ".join(number(hours[key]) for key in ("Mean", "P95", "Max"))

    yield "queue order", "all jobs", "gangs", f"small teams ({', '.join(SMALL_TEAMS)}): highest 95th percentile"
    for order in ("fair-share", "fifo"):
        result = simulate("-nodes", 168, "-gpus", 8, "-trace", trace("itp-jobs"), "-batch-queue-order", order)
        hours = result["WaitHours"]
        yield (f"`{order}`", cell(hours["All"]), cell(hours["Gangs"]),
               number(max(hours["Teams"][team]["P95"] for team in SMALL_TEAMS)))


def guarantee_flags(directory: Path, gpus: int, min_run_minutes: int) -> list[str]:
    """Writes the start of the trace, and quotas that divide `gpus` among the teams by their GPU time in it."""
    with trace("itp-jobs").open(encoding="utf-8") as file:
        rows = [row for row in csv.DictReader(file) if float(row["submitted_s"]) < GUARANTEE_DAYS * 86400]
    with (directory / "jobs.csv").open("w", encoding="utf-8") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)
    used: Counter[str] = Counter()
    for row in rows:
        used[row["team"]] += int(row["gpus"]) * round(float(row["duration_s"]))
    flags = [f"-trace={directory}/jobs.csv"]
    for team, seconds in used.items():
        device = {"Name": "nvidia/gpu", "Count": gpus * seconds // used.total()}
        limit: dict[str, Any] = {"Region": "global", "Guaranteed": {"Devices": [device]}}
        if min_run_minutes:
            limit["MinRunTime"] = min_run_minutes * 60 * 10**9
        path = directory / f"{team}.json"
        path.write_text(json.dumps({"Name": team, "Limits": [limit]}))
        flags.append(f"-quota={path}")
    return flags


def guarantees(_: Options) -> Table:
    yield "`min_run_time`", "preemptions", "GPU hours lost", "wait within guarantee: all teams / longest", "mean wait"
    for minutes in (0, 15):
        with tempfile.TemporaryDirectory() as directory:
            result = simulate("-nodes", 168, "-gpus", 8, *guarantee_flags(Path(directory), 168 * 8, minutes))
        teams = result["GuaranteeWaitHours"].values()
        yield (f"{minutes}m" if minutes else "none", number(result["Preemptions"]), number(result["LostGPUHours"]),
               f"{number(sum(team['Total'] for team in teams))} / {number(max(team['Longest'] for team in teams))}",
               number(result["WaitHours"]["All"]["Mean"]))
