#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the tables of docs/reference/performance.md and the README on the release build, and prints them.

Each table runs in its own sandbox with no outside network. Needs root, Debian's wrk and isal, the programs from
`./run-tests prepare`, and an otherwise idle machine.
"""
import argparse
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Callable

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests" / folder)
             for folder in ("support", "e2e/cluster", "e2e/compat", "e2e/csi", "long", "launcher")]
import acl_cost  # noqa: E402
import cluster_scale  # noqa: E402
import container_cost  # noqa: E402
import feature_cost  # noqa: E402
import image_pull  # noqa: E402
import readme_summary  # noqa: E402
import request_cost  # noqa: E402
import server_cost  # noqa: E402
import slurm_cost  # noqa: E402
import task_cost  # noqa: E402
import trace_results  # noqa: E402
from harness import Options, Table  # noqa: E402
from require import BUILD, require_program  # noqa: E402

TABLES: dict[str, Callable[[Options], Table]] = {
    "headline": task_cost.tasks,
    "agent": task_cost.agent_overhead,
    "idle": task_cost.idle,
    "logs": task_cost.logs,
    "features": feature_cost.features,
    "plugins": feature_cost.plugins,
    "containers": container_cost.starts,
    "isolation": container_cost.isolation,
    "pull": image_pull.pull,
    "servers": server_cost.servers,
    "requests": request_cost.requests,
    "acls": acl_cost.acls,
    "scale": cluster_scale.scale,
    "scheduler": cluster_scale.scheduler,
    "slurm": slurm_cost.commands,
    "packing": trace_results.packing,
    "waits": trace_results.waits,
    "guarantees": trace_results.guarantees,
    "readme": readme_summary.summary,
}
# The programs in tests/bench/ that a table needs. They are built first, so that no compiler runs during a measurement.
PROGRAMS = {"logs": ["log_writer"], "plugins": ["plugin_numbers"], "scale": ["cluster_clients", "server_bench"],
            "scheduler": ["drover-bench-scheduler"]}
TRACE_TABLES = ("packing", "waits", "guarantees")
PAGES = (ROOT / "README.md", ROOT / "docs" / "reference" / "performance.md")
RESULTS = Path(BUILD).resolve() / "bench-results"
TIMEOUT_SECONDS = 7200


def measure(name: str, options: Options) -> None:
    """Runs inside the sandbox. Prints each row as it is measured, and saves the table."""
    # Tasks inherit the agent's environment, so use one as small as a service manager's.
    for variable in set(os.environ) - {"PATH", "HOME", "USER", "LANG", "DROVER_BUILD_DIR", "DROVER_TRACES"}:
        del os.environ[variable]
    # Without a journal, ext4 skips recently deleted inodes when it creates a file, so one run would slow the next.
    # +T spreads the runs' directories over different block groups.
    subprocess.run(["chattr", "+T", "/tmp"], stderr=subprocess.DEVNULL, check=False)
    lines: list[str] = []
    for row in TABLES[name](options):
        line = f"| {' | '.join(row)} |" + ("" if lines else "\n" + "|---" * len(row) + "|")
        lines.append(line.replace("|  |", "| |"))
        print(lines[-1], flush=True)
    (RESULTS / f"{name}.md").write_text("\n".join(lines) + "\n")


def write_table(name: str) -> None:
    """Replaces the table that follows `<!-- bench: NAME -->` in the documentation."""
    table = (RESULTS / f"{name}.md").read_text()
    marker = f"<!-- bench: {name} -->"
    for page in PAGES:
        before, found, after = page.read_text().partition(marker + "\n\n")
        if found:
            page.write_text(before + found + table + re.sub(r"\A(\|.*\n)*", "", after))
            return
    sys.exit(f"measure.py: no page has the line {marker}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=f"default: all of {', '.join(TABLES)}")
    parser.add_argument("--rounds", type=int, default=3, help="repetitions of each measurement (default: 3)")
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--against", metavar="PROGRAM",
                        help="compare with this drover or nomad, instead of the Nomad that tools/setup installs")
    output.add_argument("--write", action="store_true", help="replace the tables in the documentation")
    parser.add_argument("--in-sandbox", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if unknown := [name for name in args.tables if name not in TABLES]:
        parser.error(f"there is no table {unknown[0]!r}; expected one of: {', '.join(TABLES)}")
    if args.rounds < 1:
        parser.error(f"--rounds is {args.rounds}; expected at least 1")
    if args.against and not os.access(args.against, os.X_OK):
        parser.error(f"{args.against} is not an executable file")
    if os.geteuid() != 0:
        parser.error("the benchmarks need root")
    return args


def main() -> int:
    args = parse_arguments()
    peer = os.path.abspath(args.against or require_program("nomad"))
    if args.in_sandbox:
        measure(args.tables[0], Options(peer, args.rounds))
        return 0
    names = args.tables or [name for name in TABLES if name != "idle" or args.against]  # no page has that table
    if not args.tables and not os.environ.get("DROVER_TRACES"):
        print(f"Skipping {', '.join(TRACE_TABLES)}, because DROVER_TRACES is not set.")
        names = [name for name in names if name not in TRACE_TABLES]
    targets = [program for name in names for program in PROGRAMS.get(name, [])]
    if subprocess.call(["cmake", "--build", BUILD, "--target", "drover_product", *targets]) != 0:
        return 1
    if "slurm" in names and subprocess.call([ROOT / "tests/e2e/slurm/install"]) != 0:
        return 1
    RESULTS.mkdir(exist_ok=True)
    failed = []
    for name in names:
        print(f"\n## {name}\n", flush=True)
        inside = [sys.executable, __file__, "--in-sandbox", "--against", peer, "--rounds", str(args.rounds), name]
        if subprocess.call([ROOT / "tests/launcher/launch.py", "--timeout", str(TIMEOUT_SECONDS), name, *inside]) != 0:
            failed.append(name)
        elif args.write:
            write_table(name)
    if failed:
        print(f"\nNot measured: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
