# SPDX-License-Identifier: Apache-2.0
"""Process file descriptors, which builds of Python for old kernels lack."""
import ctypes
import os

_libc = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def open_process(pid: int) -> int:
    return _checked(_libc.pidfd_open(pid, 0))


def send_signal(descriptor: int, number: int) -> None:
    _checked(_libc.pidfd_send_signal(descriptor, number, None, 0))
