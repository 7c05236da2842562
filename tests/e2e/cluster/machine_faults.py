# SPDX-License-Identifier: Apache-2.0
"""Steps the wall clock of one Machine's processes, and fills its disk."""
import errno
import functools
import shutil
import struct
import subprocess
import tempfile
from pathlib import Path

from machines import Machine

DATA_DIR = "/var/lib/drover"
DISK_BYTES = 1 << 40  # only a limit, but the scheduler counts ephemeral disks against it


@functools.cache
def clock_library() -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        library = Path(directory, "library.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("shifted_clock.c")],
                       check=True)
        return library.read_bytes()


class MachineFaults:
    """Create it while the machine is still empty."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._offset = machine.root / "etc/clock-offset"
        self._offset.write_bytes(bytes(8))
        (machine.root / "etc/shifted_clock.so").write_bytes(clock_library())
        (machine.root / "etc/ld.so.preload").write_text("/etc/shifted_clock.so\n")
        machine.data.mkdir()
        machine.ok(f"mount -t tmpfs -o mode=755,size={DISK_BYTES} tmpfs {DATA_DIR}")

    def set_clock(self, offset_seconds: int) -> None:
        """Sets how far the clock is ahead of the real time, for running and future processes."""
        with self._offset.open("r+b") as file:
            file.write(struct.pack("q", offset_seconds))

    def fill_disk(self) -> None:
        """Leaves no free space in the data directory. Repeat it to take the space that the agent has freed since."""
        self._resize(shutil.disk_usage(self._machine.data).used + (16 << 20))
        try:
            with (self._machine.data / "ballast").open("ab", buffering=0) as file:
                while True:
                    file.write(bytes(1 << 20))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise

    def free_disk(self) -> None:
        (self._machine.data / "ballast").unlink(missing_ok=True)
        self._resize(DISK_BYTES)

    def _resize(self, size: int) -> None:
        self._machine.ok(f"mount -o remount,size={size} {DATA_DIR}")
