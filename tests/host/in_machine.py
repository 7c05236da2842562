# SPDX-License-Identifier: Apache-2.0
"""Runs an existing test program in a Debian 13 machine, under the launcher there."""
import argparse
import glob
import shlex
from pathlib import Path

from guest import Kernel
from host_checkout import CHECKOUT, MACHINE_BUILD, copy_programs, run_test
from host_image import FULL
from machine import Machine
from require import BUILD, SOURCE, require_prepared, require_program

PROGRAMS = ("bin/drover", "lib/drover/*plugins/drover-*", "libexec/drover/drover-*")
SOURCES = ("agent/wiring.cpp", "examples", "tests/e2e", "tests/launcher", "tests/support")


def replace_runc(machine: Machine, packages: Path) -> None:
    machine.copy(packages, "/root/runtime", *glob.glob("*.deb", root_dir=packages))
    print(machine.run("dpkg --remove --force-depends runc && dpkg --install /root/runtime/*.deb"), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--qemu", action="store_true", help="the test needs cpusets or nftables")
    parser.add_argument("--qemu-guest", action="store_true", help="the test boots guests of the qemu or microvm driver")
    parser.add_argument("--program", action="append", default=[], help="a program that Debian lacks, such as vault")
    parser.add_argument("--runtime", type=Path, help="a directory with Debian packages to install instead of runc")
    parser.add_argument("test", help="a Python file in the source tree, or a program in the build directory")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    programs = [name for pattern in PROGRAMS for name in glob.glob(pattern, root_dir=BUILD)]
    command = ["python3", "-u", args.test]
    if not args.test.endswith(".py"):
        programs.append(args.test)
        command = [f"{MACHINE_BUILD}/{args.test}"]
    with Machine(FULL, args.qemu) as machine:
        machine.copy(SOURCE, CHECKOUT, *SOURCES)
        copy_programs(machine, *programs)
        machine.run("hostname > /etc/hostname")  # the image has none, unlike an installed system
        if args.qemu_guest:
            machine.copy(require_prepared("driver-guest"), f"{MACHINE_BUILD}/driver-guest", "vmlinuz", "initrd",
                         "disk.img")
            machine.run(f"touch {MACHINE_BUILD}/driver-guest/initrd")  # it cannot be rebuilt there
            machine.copy(Kernel().folder, f"{MACHINE_BUILD}/guest", "root")  # for the microvm driver
        if args.runtime:
            replace_runc(machine, args.runtime)
        for name in args.program:
            path = Path(require_program(name)).resolve()
            machine.copy(path.parent, "/usr/local/bin", path.name)
        run_test(machine, shlex.join(["tests/launcher/launch.py", "test", "--", *command, *args.arguments]))


if __name__ == "__main__":
    main()
