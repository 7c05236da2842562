# SPDX-License-Identifier: Apache-2.0
"""Mount and process system calls that Python lacks."""
import ctypes
import os
import re
import signal
from pathlib import Path
from typing import NamedTuple

CLONE_NEWCGROUP = 0x02000000  # missing in builds of Python for old kernels
MS_BIND = 0x1000
MS_REC = 0x4000
MS_PRIVATE = 0x40000
_MNT_DETACH = 2
_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36

_libc = ctypes.CDLL(None, use_errno=True)


class Mount(NamedTuple):
    root: str
    point: Path
    type: str
    options: list[str]


def _check(result: int, call: str) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), f"{call}: {os.strerror(ctypes.get_errno())}")


def mount(source: str | Path, target: str | Path, kind: str = "", flags: int = 0, options: str = "") -> None:
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags),
                       options.encode()), f"mount {target}")


def detach(target: str) -> None:
    """Unmounts a file system and everything below it."""
    _check(_libc.umount2(target.encode(), _MNT_DETACH), f"umount {target}")


def die_with_parent() -> None:
    _check(_libc.prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL)), "prctl")


def adopt_orphans() -> None:
    _check(_libc.prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)), "prctl")


def undo_pid_unshare() -> None:
    """Makes later children start in this process's own PID namespace again."""
    with open("/proc/self/ns/pid", "rb") as namespace:
        os.setns(namespace, os.CLONE_NEWPID)


def mounts() -> list[Mount]:
    found = []
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).splitlines():
        fields = [re.sub(r"\\(\d{3})", lambda octal: chr(int(octal[1], 8)), field) for field in line.split(" ")]
        found.append(Mount(fields[3], Path(fields[4]), fields[-3], fields[-1].split(",")))
    return found
