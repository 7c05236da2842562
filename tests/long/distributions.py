#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the files that tools/release wrote: in minimal root file systems, and in emulated machines."""
import argparse
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from boot_image import make_boot_image  # noqa: E402
from require import require  # noqa: E402
from root_systems import ARM64, CACHE, ENTER_ROOT, RHEL9, base_system, put  # noqa: E402
from steps import SOURCE, announce, launch, run  # noqa: E402

SYSTEMS = ["bookworm", "trixie", RHEL9, ARM64]
DIST, DIST_ARM64 = SOURCE / "build/dist", SOURCE / "build/dist-arm64"
PLUGIN = SOURCE / "build/release/example-plugins/drover-driver-script"
# Paths inside a root file system.
ARCHIVE_PREFIX = "opt/any place"
PLUGIN_DIR = "opt/plugins"
PACKAGE, RPM = "drover.deb", "drover.rpm"


def check(name: str, script: str, *arguments: str | Path) -> None:
    if code := launch(name, HERE / script, *arguments):
        sys.exit(code)


def root_with_archive(system: str, scratch: Path) -> Path:
    """Returns a copy of the system with the unpacked archive, the SDK's example plugin and the package files."""
    root = scratch / "root"
    run("cp", "--archive", base_system(system), root)
    run("install", "--directory", root / ARCHIVE_PREFIX, root / PLUGIN_DIR)
    run("tar", "-C", root / ARCHIVE_PREFIX, "--strip-components=1", "-xf", *DIST.glob("drover-*.tar.gz"))
    run("cp", *DIST.glob("drover_*.deb"), root / PACKAGE)
    run("cp", *DIST.glob("drover-*.rpm"), root / RPM)
    shutil.copy(PLUGIN, root / PLUGIN_DIR)
    return root


def test_debian(suite: str, scratch: Path) -> None:
    root = root_with_archive(suite, scratch)
    # The archive comes first, while the root has none of the package's dependencies.
    check(f"archive_{suite}", "installed_test.py", root, "Archive")
    announce(f"installing the package on {suite}")
    for name in ("etc/hosts", "etc/resolv.conf"):
        put(root / name, Path("/", name).read_text())
    apt = (str(ENTER_ROOT), str(root), "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "--quiet")
    run(*apt, "update", "--error-on=any")
    run(*apt, "install", "--yes", "--no-install-recommends", f"/{PACKAGE}")
    check(f"package_{suite}", "installed_test.py", root, "DebianPackage", "Upgrade")


def test_rhel9(scratch: Path) -> None:
    root = root_with_archive(RHEL9, scratch)
    check("archive_rhel9", "installed_test.py", root, "ArchiveOnRhel")
    run(ENTER_ROOT, root, "dpkg", "--install", f"/{PACKAGE}")
    check("package_rhel9", "installed_test.py", root, "Package")
    run(ENTER_ROOT, root, "sh", "-ec", "dpkg --purge drover; userdel drover")
    run(ENTER_ROOT, root, "rpm", "--install", "--nodeps", f"/{RPM}")  # rpm does not know what dpkg installed
    check("rpm_rhel9", "installed_test.py", root, "Rpm")
    make_boot_image(base_system(RHEL9), DIST, scratch / RHEL9)
    check("old_systemd", "booted_test.py", scratch, "OldSystemd")


def test_arm64(scratch: Path) -> None:
    make_boot_image(base_system(RHEL9), DIST, scratch / RHEL9)
    make_boot_image(base_system(ARM64), DIST_ARM64, scratch / ARM64)
    check("arm64_client", "booted_test.py", scratch, "Arm64Client")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="*", default=SYSTEMS, metavar="SYSTEM", help=f"default: {' '.join(SYSTEMS)}")
    systems = parser.parse_args().systems
    for system in systems:
        if system not in SYSTEMS and not re.fullmatch(r"[a-z]+", system):
            parser.error(f"found {system!r}, expected {RHEL9}, {ARM64} or a Debian suite, such as {SYSTEMS[0]}")
    if not DIST.exists():
        sys.exit(f"found no {DIST}: run tools/release")
    if ARM64 in systems and not DIST_ARM64.exists():
        sys.exit(f"found no {DIST_ARM64}: run tools/release arm64")
    require(os.geteuid() == 0, "needs root")
    os.umask(0o022)
    CACHE.mkdir(parents=True, exist_ok=True)
    for system in systems:
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            if system == RHEL9:
                test_rhel9(Path(scratch))
            elif system == ARM64:
                test_arm64(Path(scratch))
            else:
                test_debian(system, Path(scratch))


if __name__ == "__main__":
    main()
