#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Replays public GPU cluster traces with `drover sim`, and checks packing and waits against their targets.

DROVER_TRACES names a directory with openb-nodes.csv, openb-VARIANT.csv and itp-jobs.csv. The results are simulated,
so they do not depend on the machine. docs/reference/performance.md has the method and the sources.
"""
import argparse
import json
import os
import statistics
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
from drover import DROVER  # noqa: E402
from require import require  # noqa: E402

# The percentage of GPU capacity that FGD allocates (Weng et al., USENIX ATC 2023).
FGD = {"default": 95.4, "gpushare100": 86.9, "multigpu50": 97.2, "gpuspec33": 94.6, "cpu250": 93.4}
SEEDS = (1, 2, 3)
SMALL_TEAMS = ("1", "5", "9", "10")


def simulate(*flags: str | int | Path) -> Any:
    done = subprocess.run([DROVER, "sim", "-json", *map(str, flags)], stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        sys.exit(f"drover sim exited with {done.returncode}")
    return json.loads(done.stdout)


def at_most(what: str, value: float, limit: float) -> bool:
    print(f"{'ok' if value <= limit else 'FAILED':6} {what}: {value:.2f} (at most {limit})", flush=True)
    return value <= limit


def check_packing(directory: Path) -> bool:
    results, gaps = [], []
    for variant, published in FGD.items():
        mean = statistics.mean(
            simulate("-node-file", directory / "openb-nodes.csv", "-task-file", directory / f"openb-{variant}.csv",
                     "-fill", 130, "-seed", seed)["GPUAllocatedPercent"] for seed in SEEDS)
        gaps.append(published - mean)
        results.append(at_most(f"{variant}: {mean:.2f}% allocated; points below FGD", gaps[-1], 1.0))
    return at_most("mean points below FGD", statistics.mean(gaps), 0.5) and all(results)


def check_waits(directory: Path) -> bool:
    waits = simulate("-nodes", 168, "-gpus", 8, "-trace", directory / "itp-jobs.csv")["WaitHours"]
    results = [at_most("longest wait in hours", waits["All"]["Max"], 35),
               at_most("mean wait", waits["All"]["Mean"], 0.9),
               at_most("95th percentile of gangs", waits["Gangs"]["P95"], 16)]
    results += [at_most(f"95th percentile of team {team}", waits["Teams"][team]["P95"], 1) for team in SMALL_TEAMS]
    return all(results)


def check_placements(_directory: Path) -> bool:
    return subprocess.call([sys.executable, Path(__file__).with_name("trace_placements.py")]) == 0


def main() -> int:
    checks = {"packing": check_packing, "waits": check_waits, "placements": check_placements}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=list(checks), help="runs one check")
    args = parser.parse_args()
    require(os.environ.get("DROVER_TRACES"), "DROVER_TRACES is not set")
    results = [check(Path(os.environ["DROVER_TRACES"])) for name, check in checks.items() if args.only in (None, name)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
