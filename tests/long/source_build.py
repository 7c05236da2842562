#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs ./drover-up and ./run-tests quick on a minimal Debian 13, with the compiler and libraries found there.

It tests a commit, not uncommitted changes. The root file system is kept with its build directory and compiler cache;
delete it to test the package lists from scratch.
"""
import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from distributions import CACHE, base_system  # noqa: E402
from require import require  # noqa: E402
from steps import SOURCE, announce, run  # noqa: E402

SUITE = "trixie"
LOCAL_CERTIFICATES = "usr/local/share/ca-certificates"
NO_CLOUD = " ".join(f"{cloud}_ENV_URL=http://127.0.0.1:1" for cloud in ("AWS", "GCE", "AZURE", "DO"))
# The agent of drover-up runs in the launcher's sandbox, which has no network access, so the steps that download come
# first.
STEPS = {
    "packages": "tools/setup",
    "build": "cmake --preset release -DDROVER_WERROR=ON && . tools/steps.sh && build release drover_product",
    "example job": f"{NO_CLOUD} tests/launcher/launch.py --timeout 900 drover_up -- "
                   "sh -c './drover-up && ./drover-up down'",
    "no rebuild after installing test packages": "tools/setup quick && . tools/steps.sh && "
                                                 "build release drover_product >/dev/null && "
                                                 "! grep Building build/build-release.log",
    "quick tests": "./run-tests quick",
}


def create_root(root: Path) -> None:
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=root.parent) as staging:
        new = Path(staging, "root")
        run("cp", "--archive", base_system(SUITE), new)
        # The root shares the host's network, so packages must not start their services.
        policy = new / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        # npm and pip may reach their registries through a mirror that has a private CA.
        if Path("/", LOCAL_CERTIFICATES).is_dir():
            shutil.copytree(Path("/", LOCAL_CERTIFICATES), new / LOCAL_CERTIFICATES, dirs_exist_ok=True)
        run("git", "init", "--quiet", new / "src")
        new.rename(root)


def check_out(commit: str, checkout: Path) -> None:
    run("git", "-C", checkout, "fetch", "--quiet", SOURCE, commit)
    run("git", "-C", checkout, "checkout", "--quiet", "--force", "--detach", commit)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", nargs="?", default="HEAD", help="default: HEAD")
    parser.add_argument("--root", type=Path, default=CACHE / f"{SUITE}-build", help="default: %(default)s")
    args = parser.parse_args()
    require(os.geteuid() == 0, "needs root")
    commit = subprocess.run(["git", "-C", SOURCE, "rev-parse", "--verify", "--quiet", f"{args.commit}^{{commit}}"],
                            stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
    if not commit:
        parser.error(f"found {args.commit!r}, expected a commit of this repository")
    root = args.root.resolve()
    if not root.exists():
        create_root(root)
    elif not (root / "src/.git").is_dir():
        parser.error(f"{root} has no checkout in /src, expected a new path or the root of an earlier run")
    for name in ("etc/hosts", "etc/resolv.conf"):
        run("cp", "--remove-destination", Path("/", name), root / name)
    check_out(commit, root / "src")
    for name, script in STEPS.items():
        announce(f"{SUITE}: {name}")
        run(HERE / "enter-root", root, "env", "--chdir=/src", "--unset=DROVER_TEST_RESULTS", "--unset=DROVER_BUILD_DIR",
            "HOME=/root", "sh", "-ec", script)


if __name__ == "__main__":
    main()
