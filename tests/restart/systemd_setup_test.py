# SPDX-License-Identifier: Apache-2.0
"""Runs `drover cluster init` from an unpacked archive under a real systemd, in a qemu guest."""
import os
import sys
import tempfile
from typing import Any

import guest
from require import BUILD, SOURCE, require, require_program
from systemd_test import PROGRAMS, SYSTEMD, TEST_UNIT, UNITS

SCRIPT = r"""
trap 'status=$?; journalctl -u drover --no-pager -n 30; echo "guest-init: status $status"' EXIT
set -ex
export PATH="/opt/my drover/bin:$PATH"
main_pid() { systemctl show -p MainPID --value drover; }
ip link add test0 type dummy
ip addr add 192.0.2.1/24 dev test0
ip link set test0 up

drover cluster init
systemctl is-enabled drover
agent=$(main_pid)
grep "^Uid:.$(id -u drover)" "/proc/$agent/status"
drover server members
drover cluster init
[ "$(main_pid)" = "$agent" ]
systemctl stop drover
drover cluster init
systemctl is-active drover
"""


def image(kernel: Any) -> Any:
    files = guest.Initramfs(kernel)
    files.add_modules("dummy")
    require(os.path.exists(f"{SYSTEMD}/systemd"), "systemd is not installed")
    for program in PROGRAMS:
        files.add_program(program, program)
    files.add_program("/usr/sbin/useradd", require_program("useradd"))
    for unit in UNITS:
        files.add(f"{SYSTEMD}/system/{unit}", f"{SYSTEMD}/system/{unit}")
    files.add_link(f"{SYSTEMD}/system/sysinit.target.wants/systemd-journald.service", "../systemd-journald.service")
    files.add_program("/opt/my drover/bin/drover", f"{BUILD}/bin/drover", strip=True)
    files.add("/opt/my drover/share/drover/drover.service", f"{SOURCE}/packaging/drover.service")
    files.add("/etc/systemd/system/run-tests.service",
              TEST_UNIT.replace("systemctl --no-block poweroff", "poweroff -f").encode())
    files.add("/etc/machine-id", b"0123456789abcdef0123456789abcdef\n")
    files.add("/run-tests", SCRIPT.encode())
    return files


def main() -> int:
    try:
        kernel = guest.Kernel()
        with tempfile.TemporaryDirectory(prefix="drover-guest-") as folder:
            path = os.path.join(folder, "initramfs")
            init = f"{guest.ON_A_MOUNTED_ROOT}{SYSTEMD}/systemd --show-status=no --unit=run-tests.service"
            image(kernel).write(path, init, as_pid1=True)
            boot = guest.boot(kernel, path, on_line=print, memory_mb=1000, timeout=540)
    except guest.Missing as missing:
        require(False, f"needs {missing}")
    return 0 if boot.status == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
