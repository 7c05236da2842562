#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds released commits and tests them with the current build: rolling server upgrades, and old clients.

The builds are kept in build/releases. CMAKE_BUILD_PARALLEL_LEVEL limits their parallel jobs.
"""
import argparse
import sys
import tempfile
from pathlib import Path

from steps import SOURCE, announce, launch, run

CACHE = SOURCE / "build/releases"
FAULTS_TEST = str(SOURCE / "tests/e2e/cluster/faults_test.py")
UPGRADE_TEST = str(SOURCE / "tests/long/upgrade_test.py")
TARGETS = ("drover", "drover-driver-exec", "drover-driver-raw_exec", "drover-logd", "drover-shim")
# Each scenario's command, as the arguments that go before and after the path of the released binary.
SCENARIOS: dict[str, tuple[list[str], list[str]]] = {
    "upgrade": ([UPGRADE_TEST], []),
    "upgrade_under_load": ([UPGRADE_TEST], ["-k", "under_load"]),
    "rollback": ([str(SOURCE / "tests/e2e/cluster/rollback_test.py")], []),
    "linearizable": ([FAULTS_TEST, "--servers"], ["test_each_is_restarted_in_turn"]),
    "client": ([FAULTS_TEST, "--node"], ["test_a_node_hears_from_some_servers_only", "test_the_leader_is_killed",
                                         "test_all_are_killed_at_once", "test_each_is_restarted_in_turn"]),
}
RELEASES = {
    "b758592": ["client"],  # this release has no server replication, so it cannot do a rolling upgrade
    "e55347d7": ["upgrade", "linearizable", "client"],
    "eb9e835e": ["upgrade_under_load", "linearizable", "client"],
    "1e678f71": ["rollback", "upgrade_under_load", "linearizable", "client"],
    "e356be77": ["rollback", "upgrade_under_load", "linearizable", "client"],
}


def configure(commit: str) -> Path:
    """Unpacks the commit and configures its `dev` preset, unless that is done. Returns its source directory."""
    tree = CACHE / commit
    if not tree.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as staging:
            archive = Path(staging, "source.tar")
            run("git", "-C", SOURCE, "archive", f"--prefix={commit}/", "--output", archive, commit)
            run("tar", "-C", staging, "-xf", archive)
            Path(staging, commit).rename(tree)
    if not (tree / "build/dev/build.ninja").exists():
        run(SOURCE / "tools/setup", "history")
        run("cmake", "-S", tree, "--preset", "dev")
    return tree


def build(commit: str) -> Path:
    """Builds the commit, resuming any interrupted build, and returns the path of its drover binary."""
    announce(f"building {commit}")
    tree = configure(commit)
    containers = ["drover-driver-oci"] if "rollback" in RELEASES[commit] else []
    run("cmake", "--build", tree / "build/dev", "--target", *TARGETS, *containers)
    return tree / "build/dev/bin/drover"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build-only", action="store_true")
    parser.add_argument("commits", nargs="*", metavar="COMMIT", help=f"default: {' '.join(RELEASES)}")
    args = parser.parse_args()
    for commit in args.commits:
        if commit not in RELEASES:
            parser.error(f"unknown release {commit!r}, expected one of {', '.join(RELEASES)}")
    binaries = {commit: build(commit) for commit in args.commits or RELEASES}
    if args.build_only:
        return 0
    for commit, binary in binaries.items():
        for scenario in RELEASES[commit]:
            command, cases = SCENARIOS[scenario]
            if code := launch(f"release_{commit}_{scenario}", *command, binary, *cases):
                return code
    return 0


if __name__ == "__main__":
    sys.exit(main())
