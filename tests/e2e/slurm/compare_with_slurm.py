#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the cases in cases/ on Slurm and then on drover, and compares their output and the files that they leave."""
import argparse
import difflib
import fnmatch
import hashlib
import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed, wait
from pathlib import Path
from typing import Iterator, NamedTuple

from batch_cluster import UID, USER, BatchCluster
from drover_cluster import DroverCluster
from slurm_cluster import SlurmCluster

HERE = Path(__file__).resolve().parent
SYSTEMS: dict[str, type[BatchCluster]] = {"drover": DroverCluster, "slurm": SlurmCluster}
CONCURRENT_CASES = 14  # leaves free CPUs for cases whose jobs wait for each other
ALONE = "alone_"  # begins the names of cases that would disturb the others
# Each system words its own messages. A shell may or may not live to report that its child was terminated.
MESSAGE = re.compile(r"^((sbatch|srun|scancel|slurmstepd\S*|drover): .*|.*\*\*\* .* \*\*\*|Terminated)\n", re.M)
# Only its context distinguishes a job number from other small numbers.
JOB_NUMBER = re.compile(r"(job[ -]|slurm-|job_?id=|^(?=\d+[|_]))(\d+)", re.M | re.I)
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")


class Outcome(NamedTuple):
    code: int
    text: str
    messages: str  # shown, but not compared


def read_cases() -> dict[str, str]:
    cases = {}
    for path in sorted(HERE.glob("cases/*.sh")):
        for section in path.read_text().split("\n# case: ")[1:]:
            name, _, script = section.partition("\n")
            assert name not in cases, f"two cases are named {name}"
            cases[name] = (HERE / "functions.sh").read_text() + script
    return cases


def run_script(cluster: BatchCluster, script: str, directory: Path, timeout: int) -> tuple[int, str]:
    """Also serves the script's requests: see `ask` in functions.sh."""
    request = directory / ".request"
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(cluster.shell, script, directory, timeout)
        while not wait([done], 0.1).done:
            if not request.exists():
                continue
            subject, _, command = request.read_text().strip().partition(" ")
            if subject == "restart":
                cluster.restart()
            (directory / ".reply").write_text(cluster.shell(command, user=subject)[1] if command else "")
            request.unlink()
        return done.result()


def run_case(cluster: BatchCluster, name: str, script: str, timeout: int) -> Outcome:
    directory = cluster.directory(name)
    code, output = run_script(cluster, script, directory, timeout)
    numbers = (directory / ".jobs").read_text().split() if (directory / ".jobs").exists() else []
    labels = {number: f"<job{index}>" for index, number in enumerate(numbers, 1)}

    def normalize(text: str) -> str:
        text = JOB_NUMBER.sub(lambda match: match[1] + labels.get(match[2], "<job>"), text)
        text = text.replace(f"CANCELLED by {USER}", f"CANCELLED by {UID}")  # drover names the token
        return TIME.sub("<time>", text.replace(str(cluster.home), "<home>"))

    files = sorted(normalize(f"==> {path.relative_to(directory)} <==\n{path.read_text(errors='replace')}")
                   for path in directory.rglob("[!.]*") if path.is_file())
    if code != 0 and numbers:
        cluster.shell(f"scancel {' '.join(numbers)}")
    text = "".join([normalize(output), f"the case exited with {code}\n", *files])
    return Outcome(code, MESSAGE.sub("", text), "".join(f"message: {match[0]}" for match in MESSAGE.finditer(text)))


def run_cases(system: str, cases: dict[str, str], timeout: int) -> Iterator[tuple[str, Outcome]]:
    print(f"Running {len(cases)} cases on {system}", flush=True)
    with SYSTEMS[system]() as cluster, ThreadPoolExecutor(CONCURRENT_CASES) as pool:
        names = {pool.submit(run_case, cluster, name, script, timeout): name
                 for name, script in cases.items() if not name.startswith(ALONE)}
        for future in as_completed(names):
            yield names[future], future.result()
        for name, script in cases.items():
            if name.startswith(ALONE):
                yield name, run_case(cluster, name, script, timeout)


def expected_results(cases: dict[str, str], cache: Path | None, timeout: int) -> dict[str, str]:
    keys = {name: f"{name} {hashlib.sha256(script.encode()).hexdigest()}" for name, script in cases.items()}
    results = json.loads(cache.read_text()) if cache and cache.exists() else {}
    if missing := {name: script for name, script in cases.items() if keys[name] not in results}:
        for name, outcome in run_cases("slurm", missing, timeout):
            if outcome.code == 0:
                results[keys[name]] = outcome.text
            else:
                print(f"FAIL: {name} (on Slurm)\n{outcome.text}{outcome.messages}", flush=True)
        if cache:
            cache.write_text(json.dumps(results, indent=1))
    return {name: results[key] for name, key in keys.items() if key in results}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="CASE", default=["*"], help="a name or a glob; default: all")
    parser.add_argument("--cache", type=Path, metavar="FILE", help="save and reuse Slurm's results; not in /tmp")
    parser.add_argument("--system", choices=SYSTEMS, default="drover", help="slurm checks that cases are repeatable")
    parser.add_argument("--show", action="store_true", help="only print Slurm's results")
    parser.add_argument("--timeout", type=int, default=240, metavar="SECONDS", help="for each case; default: 240")
    args = parser.parse_args()
    known = read_cases()
    if unknown := [pattern for pattern in args.patterns if not fnmatch.filter(known, pattern)]:
        parser.error(f"no case matches {unknown[0]!r}; expected one of: {', '.join(known)}")
    cases = {name: known[name] for pattern in args.patterns for name in fnmatch.filter(known, pattern)}
    expected = expected_results(cases, args.cache, args.timeout)
    failed = cases.keys() - expected.keys()
    if args.show:
        print(*(f"# {name}\n{text}" for name, text in expected.items()), sep="\n")
        return 1 if failed else 0
    for name, outcome in run_cases(args.system, {name: cases[name] for name in expected}, args.timeout):
        if outcome.text == expected[name]:
            print(f"ok: {name}", flush=True)
            continue
        failed.add(name)
        diff = difflib.unified_diff(expected[name].split("\n"), outcome.text.split("\n"), "slurm", args.system,
                                    n=8, lineterm="")
        print(f"FAIL: {name}", *diff, outcome.messages, sep="\n", flush=True)
    print(f"{len(failed)} of {len(cases)} cases failed", *sorted(failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
