# SPDX-License-Identifier: Apache-2.0
"""The parent process of one task. It outlives the plugin, and stores the task's status in the task's state directory.

The monitor reads a Spec from stdin. Its stdout is the FIFO `control`, on which each byte is a signal for the task.
No other process keeps that FIFO open for reading, so the FIFO also shows whether the monitor is alive.
"""
import json
import os
import pwd
import select
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple

CONTROL_FD = 1


class Spec(NamedTuple):
    argv: list[str]
    env: dict[str, str]
    work_dir: str
    user: str
    stdout_path: str
    stderr_path: str


class Status(NamedTuple):
    """Later versions of the plugin read this, so give a default to each new field."""
    pid: int = 0  # 0 until the task has started
    identity: str = ""
    started_ns: int = 0
    completed_ns: int = 0
    return_code: int = 0  # negative for a signal
    start_error: str = ""


def read_status(directory: Path) -> Status:
    try:
        return Status(**json.loads((directory / "status").read_text()))
    except FileNotFoundError:
        return Status()


def write_status(directory: Path, status: Status) -> None:
    with open(directory / "status.new", "w") as file:
        json.dump(status._asdict(), file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(directory / "status.new", directory / "status")


def process_identity(pid: int) -> str:
    """Returns the boot ID and start time, which distinguish a process from a later one with the same PID."""
    try:
        start_ticks = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[19]
    except (FileNotFoundError, ProcessLookupError):
        return ""
    return f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()}/{int(start_ticks)}"


def spawn(spec: Spec) -> subprocess.Popen[bytes]:
    if select.select([CONTROL_FD], [], [], 0)[0]:
        raise ValueError("the task was stopped before it started")
    options: dict[str, Any] = {}
    if spec.user:
        user = pwd.getpwnam(spec.user)
        options.update(user=user.pw_uid, group=user.pw_gid, extra_groups=os.getgrouplist(spec.user, user.pw_gid))
    for stream, path in (("stdout", spec.stdout_path), ("stderr", spec.stderr_path)):
        options[stream] = os.open(path, os.O_WRONLY | os.O_NONBLOCK | os.O_NOFOLLOW)
        os.set_blocking(options[stream], True)
    return subprocess.Popen(spec.argv, env=spec.env, cwd=spec.work_dir, stdin=subprocess.DEVNULL,
                            start_new_session=True, **options)


def forward_signals(pid: int) -> None:
    """Returns when the task has exited. It is not reaped yet, so no other process can have its PID."""
    exited = os.pidfd_open(pid)
    while exited not in select.select([exited, CONTROL_FD], [], [])[0]:
        os.kill(pid, os.read(CONTROL_FD, 1)[0])


def run(directory: Path) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # the plugin ignores it, which would discard the exit status
    try:
        process = spawn(Spec(**json.load(sys.stdin)))
    except (OSError, KeyError, ValueError) as error:
        write_status(directory, Status(start_error=str(error)))
        return
    try:
        status = Status(process.pid, process_identity(process.pid), time.time_ns())
        write_status(directory, status)
        forward_signals(process.pid)
    finally:
        os.killpg(process.pid, signal.SIGKILL)
    return_code = process.wait()
    write_status(directory, status._replace(return_code=return_code, completed_ns=time.time_ns()))
