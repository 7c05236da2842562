# SPDX-License-Identifier: Apache-2.0
"""Cross-compiles the shim, logd and the pause program for arm64, and starts them under qemu's user-mode emulation."""
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from require import BUILD, require_program

HERE = Path(__file__).resolve().parent


class Arm64(unittest.TestCase):
    build: Path
    qemu: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.qemu = require_program("qemu-aarch64")
        require_program("aarch64-linux-gnu-ld")
        cls.build = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run(["cmake", "-G", "Ninja", "-S", HERE / "arm64", "-B", cls.build], check=True)
        subprocess.run(["cmake", "--build", cls.build], check=True)

    def test_shim_and_logd_report_the_same_wire_version_as_the_native_build(self) -> None:
        for program in ("libexec/drover/drover-shim", "libexec/drover/drover-logd"):
            self.assertEqual(subprocess.check_output([self.qemu, self.build / program, "version"]),
                             subprocess.check_output([Path(BUILD, program), "version"]))

    def test_pause_exits_cleanly_on_sigterm(self) -> None:
        # The child inherits the mask, so the signal stays pending until the program waits for it.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        pause = subprocess.Popen([self.qemu, self.build / "drover-pause"])
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        pause.terminate()
        self.assertEqual(pause.wait(), 0)


if __name__ == "__main__":
    unittest.main()
