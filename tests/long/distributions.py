#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a build's archive, Debian package and plugin SDK on minimal Debian systems.

The base systems come from the host's Debian mirror and are kept in build/distributions.
"""
import argparse
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from debian_mirror import debian_mirror  # noqa: E402
from require import require, require_program  # noqa: E402
from steps import SOURCE, announce, launch, run  # noqa: E402

CACHE = SOURCE / "build/distributions"
SUITES = ["bookworm", "trixie"]
# Paths inside a root file system.
ARCHIVE_PREFIX = "opt/any place"
PLUGIN_DIR = "opt/plugins"
PACKAGE = "drover.deb"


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
    shutil.copy(package, root / PACKAGE)
    apt = (str(HERE / "enter-root"), str(root), "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "--quiet")
    run(*apt, "update", "--error-on=any")
    run(*apt, "install", "--yes", "--no-install-recommends", f"/{PACKAGE}")


def newest(build: Path, pattern: str) -> Path:
    files = list(build.glob(pattern))
    if not files:
        sys.exit(f"found no {pattern} in {build}: build the targets package and archive")
    return max(files, key=os.path.getmtime)


def build_plugin(build: Path, work: Path) -> Path:
    announce("building a plugin with the SDK")
    run("cmake", "--install", build, "--component", "plugin-sdk", "--prefix", work / "sdk")
    run("cmake", "-S", SOURCE / "examples/plugins", "-B", work, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={work}/sdk")
    run("cmake", "--build", work, "--target", "drover-driver-script")
    return work / "drover-driver-script"


def test_suite(suite: str, archive: Path, package: Path, plugin: Path) -> int:
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        root = Path(scratch, "root")
        run("cp", "--archive", base_system(suite), root)
        # The archive comes first, while the root has none of the package's dependencies.
        run("install", "--directory", root / ARCHIVE_PREFIX, root / PLUGIN_DIR)
        run("tar", "-C", root / ARCHIVE_PREFIX, "--strip-components=1", "-xf", archive)
        shutil.copy(plugin, root / PLUGIN_DIR)
        if code := launch(f"archive_{suite}", HERE / "installed_test.py", root, "Archive"):
            return code
        announce(f"installing {package.name} on {suite}")
        install(package, root)
        return launch(f"package_{suite}", HERE / "installed_test.py", root, "Package", "Upgrade")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, metavar="BUILD_DIR")
    parser.add_argument("suites", nargs="*", default=SUITES, metavar="SUITE", help=f"default: {' '.join(SUITES)}")
    args = parser.parse_args()
    archive, package = newest(args.build, "drover-*.tar.gz"), newest(args.build, "drover_*.deb")
    for suite in args.suites:
        if not re.fullmatch(r"[a-z]+", suite):
            parser.error(f"found {suite!r}, expected the name of a Debian suite, such as {SUITES[0]}")
    require(os.geteuid() == 0, "needs root")
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        plugin = build_plugin(args.build, Path(work))
        for suite in args.suites:
            if code := test_suite(suite, archive, package, plugin):
                return code
    return 0


if __name__ == "__main__":
    sys.exit(main())
