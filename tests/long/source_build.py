#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs ./drover-up and ./run-tests on a minimal Debian system.

  container  Debian 12 without .git, with a container's capabilities and read-only cgroups, with and without root
  debian13   Debian 13 with all privileges, and with the libraries found there

It tests a commit, not uncommitted changes. The root file system is kept with its build directory and compiler cache;
delete it to test the package lists from scratch. GCC, CMake, Python and Node.js come from conda-forge.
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
from require import require  # noqa: E402
from root_systems import CACHE, base_system  # noqa: E402
from steps import SOURCE, announce, run  # noqa: E402

LOCAL_CERTIFICATES = "usr/local/share/ca-certificates"
TOOLCHAIN = Path("opt/toolchain")
TOOLCHAIN_PACKAGES = ("gxx=16", "cmake=4.4", "python=3.15", "nodejs=26")
TOOLCHAIN_FILES = ("bin/cmake", "bin/cpack", "bin/ctest", "bin/node", "bin/npm", "bin/python3", "lib/libgcc_s.so.1",
                   "lib/libstdc++.so.6")
NO_CLOUD = [f"{cloud}_ENV_URL=http://127.0.0.1:1" for cloud in ("AWS", "GCE", "AZURE", "DO")]
BUILD = "sh -ec '. tools/steps.sh; probe_npm release; build release drover_product'"
UP_AND_DOWN = "sh -ec './drover-up; {} curl -sf -o /dev/null 127.0.0.1:4646/ui/ || exit; ./drover-up down'"
ONLINE, OFFLINE = "tests/long/as-container", "tests/long/as-container --offline"
AS_USER = f"{OFFLINE} setpriv --reuid=tester --regid=tester --clear-groups env HOME=/home/tester USER=tester"
# Agents and tests run without network access, so the steps that download are separate.
CONTAINER_STEPS = {
    "packages": f"chown -R root: . && {ONLINE} tools/setup",
    "example job, without npm": f"rm -rf ~/.npm build/release/ui/installed && {OFFLINE} {UP_AND_DOWN.format('!')}",
    "test packages": f"{ONLINE} tools/setup default",
    "tests": f"{OFFLINE} ./run-tests",
    "web UI": f"{ONLINE} {BUILD}",
    "another user": "id tester 2>/dev/null || useradd --create-home tester; chown -R tester: .",
    "example job, without root": f"{AS_USER} {UP_AND_DOWN.format('')}",
    "tests, without root": f"{AS_USER} ./run-tests",
}
DEBIAN13_STEPS = {
    # Whoever has a checkout has git, from which the build takes the revision.
    "packages": "tools/setup && apt-get install --yes --quiet --no-install-recommends git",
    "build": f"cmake --preset release -DDROVER_WERROR=ON && {BUILD}",
    "example job": f"tests/launcher/launch.py --timeout 900 drover_up -- {UP_AND_DOWN.format('')}",
    "no rebuild after installing test packages": f"tools/setup quick && {BUILD} && "
                                                 "! grep Building build/build-release.log",
    "tests": "./run-tests && ./run-tests check",
}
SYSTEMS = {"container": ("bookworm", CONTAINER_STEPS), "debian13": ("trixie", DEBIAN13_STEPS)}


def install_toolchain(root: Path) -> None:
    run("micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--always-copy",
        "--prefix", root / TOOLCHAIN, "--relocate-prefix", "/" / TOOLCHAIN, *TOOLCHAIN_PACKAGES)
    for name in TOOLCHAIN_FILES:
        Path(root, "usr/local", name).symlink_to("/" / TOOLCHAIN / name)
    for name, driver in (("cc", "gcc"), ("gcc", "gcc"), ("c++", "g++"), ("g++", "g++")):
        wrapper = root / "usr/local/bin" / name
        wrapper.write_text(f'#!/bin/sh\nexec /{TOOLCHAIN}/bin/{driver} --sysroot=/ -B/usr/lib/x86_64-linux-gnu '
                           '-idirafter /usr/include/x86_64-linux-gnu "$@"\n')
        wrapper.chmod(0o755)
    run("ldconfig", "-r", root)


def create_root(suite: str, root: Path) -> None:
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=root.parent) as staging:
        new = Path(staging, "root")
        run("cp", "--archive", base_system(suite), new)
        # The root shares the host's network, so packages must not start their services.
        policy = new / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        # npm and pip may reach their registries through a mirror that has a private CA.
        if Path("/", LOCAL_CERTIFICATES).is_dir():
            shutil.copytree(Path("/", LOCAL_CERTIFICATES), new / LOCAL_CERTIFICATES, dirs_exist_ok=True)
        install_toolchain(new)
        (new / "src").mkdir()
        new.rename(root)


def check_out(commit: str, checkout: Path, repository: Path) -> None:
    """Touches only the files that have changed, so that the build stays incremental."""
    git = ("git", f"--git-dir={repository}", f"--work-tree={checkout}")
    run("git", "init", "--quiet", "--bare", repository)
    run(*git, "config", "core.bare", "false")
    run(*git, "fetch", "--quiet", SOURCE, commit)
    run(*git, "update-index", "-q", "--refresh")
    run(*git, "checkout", "--quiet", "--force", "--detach", commit)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("system", choices=SYSTEMS)
    parser.add_argument("commit", nargs="?", default="HEAD", help="default: HEAD")
    parser.add_argument("--root", type=Path, help=f"default: {CACHE}/SUITE-build")
    args = parser.parse_args()
    require(os.geteuid() == 0, "needs root")
    commit = subprocess.run(["git", "-C", SOURCE, "rev-parse", "--verify", "--quiet", f"{args.commit}^{{commit}}"],
                            stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
    if not commit:
        parser.error(f"found {args.commit!r}, expected a commit of this repository")
    suite, steps = SYSTEMS[args.system]
    root = (args.root or CACHE / f"{suite}-build").resolve()
    if not root.exists():
        create_root(suite, root)
    elif not (root / "src/drover-up").exists():
        parser.error(f"{root} has no checkout in /src, expected a new path or the root of an earlier run")
    for name in ("etc/hosts", "etc/resolv.conf"):
        run("cp", "--remove-destination", Path("/", name), root / name)
    check_out(commit, root / "src", root / ("src.git" if args.system == "container" else "src/.git"))
    for name, script in steps.items():
        announce(f"{suite}: {name}")
        run(HERE / "enter-root", root, "env", "--chdir=/src", "--unset=DROVER_TEST_RESULTS", "--unset=DROVER_BUILD_DIR",
            "--unset=CI", "HOME=/root", *NO_CLOUD, "sh", "-ec", script)


if __name__ == "__main__":
    main()
