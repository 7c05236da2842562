# SPDX-License-Identifier: Apache-2.0
"""A task as the plugin sees it. All of its state is in a directory, so a task is found by its ID after any crash."""
import asyncio
import contextlib
import errno
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from task_monitor import Spec, Status, process_identity, read_status

START_POLL_SECONDS = 0.01


def launch_monitor(directory: Path, spec: Spec) -> None:
    """Starts a task. The monitor inherits the open FIFO, so a crash in here cannot leave an undetectable task."""
    directory.mkdir(mode=0o700)
    os.mkfifo(directory / "control", 0o600)
    # The spec stays in memory, because the environment can contain secrets.
    with open(directory / "control", "r+b", buffering=0) as control, open(os.memfd_create("spec"), "w") as spec_file:
        json.dump(spec._asdict(), spec_file)
        spec_file.seek(0)
        subprocess.Popen([sys.executable, "-I", sys.argv[0], "monitor", directory], stdin=spec_file, stdout=control,
                         stderr=subprocess.DEVNULL, start_new_session=True)


class Task:
    def __init__(self, directory: Path) -> None:
        """Connects to the task's monitor, if that is alive."""
        self.directory = directory
        self._control: int | None = None
        self._final: asyncio.Future[Status] = asyncio.get_running_loop().create_future()
        try:
            self._control = os.open(directory / "control", os.O_WRONLY | os.O_NONBLOCK)
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENXIO):  # any other error leaves the task's state unknown
                raise
            self._finish()
        else:
            # The write end of a FIFO reports an error when its last reader has exited.
            asyncio.get_running_loop().add_reader(self._control, self._finish)

    def _finish(self) -> None:
        if self._control is not None:
            asyncio.get_running_loop().remove_reader(self._control)
            os.close(self._control)
            self._control = None
        try:
            status = read_status(self.directory)
            if status.pid and not status.completed_ns and process_identity(status.pid) == status.identity:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(status.pid, signal.SIGKILL)  # its monitor was killed
            self._final.set_result(status)
        except (OSError, ValueError, TypeError) as error:
            self._final.set_exception(error)

    @property
    def running(self) -> bool:
        return not self._final.done()

    def status(self) -> Status:
        return read_status(self.directory) if self.running else self._final.result()

    async def wait_started(self) -> Status:
        """Waits until the task has started or cannot start. In the second case, the status has no PID."""
        while self.running and not self.status().pid:
            await asyncio.sleep(START_POLL_SECONDS)
        return self.status()

    async def wait(self) -> Status:
        """Waits for the exit. If the monitor was killed or the machine rebooted, the status has no completion time."""
        return await asyncio.shield(self._final)

    def send(self, number: signal.Signals) -> None:
        if self._control is not None:
            with contextlib.suppress(BrokenPipeError):
                os.write(self._control, bytes([number]))

    async def stop(self, number: signal.Signals, timeout_seconds: float) -> None:
        self.send(number)
        await asyncio.wait([self._final], timeout=timeout_seconds)
        self.send(signal.SIGKILL)
        await asyncio.wait([self._final])

    async def destroy(self) -> None:
        await self.stop(signal.SIGKILL, 0)
        with contextlib.suppress(FileNotFoundError):
            shutil.rmtree(self.directory)
