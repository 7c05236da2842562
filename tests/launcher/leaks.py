# SPDX-License-Identifier: Apache-2.0
"""Lists what exists in a sandbox. Whatever a test adds and does not remove is a leak."""
import contextlib
import glob
import os
import re
from pathlib import Path

import cgroups
import linux

TEMPORARY_FILES = ("/tmp/*", "/var/tmp/*", "/dev/shm/*", "/run/drover*/*", "/run/drover-net/*/veth*")
NOT_LEAKS = (
    r"file /tmp/hsperfdata_",  # the JVM keeps one such directory per user
    r"file /run/drover-net/\d+$",  # describes the bridges, which outlive their allocations
    # A driver that is killed during its self-test leaves this cgroup behind, and removes it on its next start.
    r"cgroup /sys/fs/cgroup/[^/]+/trial-",
)


def processes() -> set[str]:
    found = set()
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process may have exited since the listing
            # A zombie has no command line.
            if command := (directory / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace"):
                found.add(f"process {directory.name}: {command.strip()[:200]!r}")
    return found


def inventory() -> set[str]:
    found = {*processes(),
             *(f"mount {mount.point}" for mount in linux.mounts()),
             *(f"cgroup {path}" for path, _, _ in os.walk(cgroups.ROOT)),
             *(f"file {path}" for pattern in TEMPORARY_FILES for path in glob.glob(pattern, include_hidden=True))}
    return {item for item in found if not any(re.match(pattern, item) for pattern in NOT_LEAKS)}
