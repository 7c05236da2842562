# SPDX-License-Identifier: Apache-2.0
"""Reserves ports for programs that a test starts or restarts later.

bind(0) is not enough: once that socket is closed, the kernel can reuse its port. These ports come from a range that
neither the kernel (from 32768) nor the scheduler (from 20000) assigns. A test process leases a block by binding an
abstract socket, so the lease ends with the process. ports.h does the same.
"""
import itertools
import os
import socket
import threading
from typing import Iterator

FIRST, BLOCK, BLOCKS = 10000, 50, 160


def _unused(port: int) -> bool:
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(type=kind) as probe:
                probe.bind(("", port))
    except OSError:
        return False
    return True


def _own_ports() -> Iterator[int]:
    for turn in range(BLOCKS):
        first = FIRST + (os.getpid() + turn) % BLOCKS * BLOCK
        with socket.socket(socket.AF_UNIX) as lease:
            try:
                lease.bind(f"\0drover-test-ports-{first}")
            except OSError:
                continue
            lease.detach()  # keep the socket open, so that the ports stay reserved
        yield from filter(_unused, range(first, first + BLOCK))
    raise OSError(f"all ports from {FIRST} to {FIRST + BLOCKS * BLOCK - 1} are leased or in use")


_ports, _lock = _own_ports(), threading.Lock()


def free_ports(count: int) -> list[int]:
    """Returns ports that are free for TCP and UDP, and reserved until this process exits."""
    with _lock:
        return list(itertools.islice(_ports, count))
