#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Installs a drover package on minimal Debian systems, with its declared dependencies only, and runs jobs there.

The base systems come from the host's Debian mirror and are kept in build/distributions.
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from require import require, require_program  # noqa: E402
from steps import SOURCE, announce, launch, run  # noqa: E402

CACHE = SOURCE / "build/distributions"
SUITES = ["bookworm"]


def debian_mirror() -> str:
    mirrors = subprocess.check_output([require_program("apt-get"), "indextargets", "--format", "$(REPO_URI)",
                                       "Origin: Debian", "Label: Debian"], text=True).split()
    require(mirrors, "apt has no Debian mirror (run apt-get update)")
    return mirrors[0]


def base_system(suite: str) -> Path:
    base = CACHE / suite
    if not base.exists():
        announce(f"bootstrapping {suite}")
        with tempfile.TemporaryDirectory(dir=CACHE) as staging:
            root = Path(staging, "root")
            # debootstrap mounts /proc and /sys under `root`. A private mount namespace keeps the removal of the staging
            # directory from descending into those mounts.
            run("unshare", "--mount", "--propagation", "private", require_program("debootstrap"),
                "--variant=minbase", suite, root, debian_mirror())
            root.rename(base)
    return base


def install(package: Path, root: Path) -> None:
    for name in ("etc/hosts", "etc/resolv.conf"):
        # Remove the file first: if it is a symbolic link, the copy would follow it into the host's file system.
        (root / name).unlink(missing_ok=True)
        shutil.copy(Path("/", name), root / name)
    shutil.copy(package, root / "drover.deb")
    apt = (str(HERE / "enter-root"), str(root), "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "--quiet")
    run(*apt, "update", "--error-on=any")
    run(*apt, "install", "--yes", "--no-install-recommends", "/drover.deb")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path, metavar="PACKAGE.deb")
    parser.add_argument("suites", nargs="*", default=SUITES, metavar="SUITE", help=f"default: {' '.join(SUITES)}")
    args = parser.parse_args()
    if not args.package.is_file():
        parser.error(f"{args.package} is not a file, expected a Debian package")
    for suite in args.suites:
        if not re.fullmatch(r"[a-z]+", suite):
            parser.error(f"found {suite!r}, expected the name of a Debian suite, such as {SUITES[0]}")
    require(os.geteuid() == 0, "needs root")
    CACHE.mkdir(parents=True, exist_ok=True)
    for suite in args.suites:
        base = base_system(suite)
        announce(f"installing {args.package.name} on {suite}")
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            root = Path(scratch, "root")
            run("cp", "--archive", base, root)
            install(args.package, root)
            if code := launch(f"distribution_{suite}", HERE / "installed_test.py", root):
                return code
    return 0


if __name__ == "__main__":
    sys.exit(main())
