# SPDX-License-Identifier: Apache-2.0
"""Lists what exists in a sandbox. Whatever a test adds and does not remove is a leak."""
import contextlib
import glob
import os
from pathlib import Path

import cgroups
import linux

TEMPORARY_FILES = ("/tmp/*", "/var/tmp/*", "/dev/shm/*", "/run/drover*/*")
# The JVM keeps one such directory per user.
SHARED_FILES = ("/tmp/hsperfdata_",)


def processes() -> set[str]:
    found = set()
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has exited
            # A zombie has no command line.
            if command := (directory / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace"):
                found.add(f"process {directory.name}: {command.strip()[:200]!r}")
    return found


def inventory() -> set[str]:
    files = (path for pattern in TEMPORARY_FILES for path in glob.glob(pattern, include_hidden=True))
    return {*processes(),
            *(f"mount {mount.point}" for mount in linux.mounts()),
            *(f"cgroup {path}" for path, _, _ in os.walk(cgroups.ROOT)),
            *(f"file {path}" for path in files if not path.startswith(SHARED_FILES))}
