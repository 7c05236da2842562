# SPDX-License-Identifier: Apache-2.0
"""The two ways to run a test machine. Neither needs hardware virtualization."""
import functools
import shutil
import subprocess
import tempfile
from pathlib import Path

from require import require_program

MEMORY_MB = 3072
X86_CPU = "qemu64,+rdrand,+popcnt,+ssse3,+sse4.1,+sse4.2"  # RHEL 9's C library needs x86-64-v2
# User-mode Linux needs Debian 13's C library, hence the chroot. It keeps the machine's memory in a file in TMPDIR.
_ENTER_UML = """
cd "$0"
mkdir -p dev etc proc tmp
echo /xstate_padding.so >etc/ld.so.preload
mount --rbind /dev dev
mount -t proc proc proc
mount -t tmpfs memory tmp
ulimit -c 0
HOME=/tmp TMPDIR=/tmp setsid chroot . /linux.uml "$@"
"""


def _uml(image: Path, directory: Path) -> list[str]:
    shutil.copytree(image / "uml", directory, dirs_exist_ok=True)
    subprocess.run([require_program("cc"), "-O2", "-shared", "-fPIC", "-Wl,-z,now", "-o", "xstate_padding.so",
                    Path(__file__).resolve().with_name("xstate_padding.c")], cwd=directory, check=True)
    # Each process in the machine is also one on the host. The PID namespace ends them together.
    return ["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", _ENTER_UML, str(directory), "con=null",
            "con0=null,fd:1"]


@functools.cache
def uml_works(image: Path) -> bool:
    """Tries to run a process under user-mode Linux, which depends on ptrace and on the CPU's set of registers."""
    with tempfile.TemporaryDirectory() as directory:
        shutil.copy(require_program("busybox"), f"{directory}/true")
        done = subprocess.run([*_uml(image, Path(directory)), "rootfstype=hostfs", "init=/true"],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return b"Attempted to kill init! exitcode=0x00000000" in done.stdout


def uml_command(image: Path, disk: Path, tap: str, mac: str, parameters: list[str]) -> list[str]:
    """Returns a command for user-mode Linux, which has one CPU, and no cpusets, pressure statistics or nftables."""
    return [*_uml(image, disk.parent), f"mem={MEMORY_MB}M", f"ubd0=/{disk.name}", "root=/dev/ubda",
            f"vec0:transport=tap,ifname={tap},mac={mac},gro=1",  # without gro, it drops the host's large segments
            "pty.legacy_count=0", *parameters]


def qemu_command(image: Path, disk: Path, tap: str, mac: str, parameters: list[str]) -> list[str]:
    """Returns a command for qemu with Debian's kernel and two CPUs, each in its own NUMA node."""
    with open(image / "vmlinuz", "rb") as kernel:
        arm64 = kernel.read(60).endswith(b"ARM\x64")
    emulator, board, cpu, console = (("qemu-system-aarch64", "virt", "neoverse-n1", "console=ttyAMA0") if arm64 else
                                     ("qemu-system-x86_64", "pc", X86_CPU, "console=ttyS0"))
    parameters = ["root=/dev/nvme0n1", "rootwait", console, "panic=-1", "no_timer_check", "mitigations=off",
                  "cryptomgr.notests", "norandmaps",  # with fixed addresses, qemu can reuse the code that it translated
                  *parameters]
    # With a thread for each CPU, one can run a stale breakpoint after the kernel has patched itself, which panics it.
    command = [require_program(emulator), "-machine", board, "-accel", "tcg,thread=single",
               "-smp", "2,sockets=2", "-m", str(MEMORY_MB),
               "-cpu", cpu, "-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio",
               "-kernel", str(image / "vmlinuz"), "-append", " ".join(parameters),
               # NVMe is built into the kernel, and virtio-blk is not.
               "-drive", f"id=disk,file={disk},format=raw,if=none,cache=unsafe", "-device", "nvme,drive=disk,serial=0",
               "-netdev", f"tap,id=lan,ifname={tap},script=no,downscript=no",
               "-device", f"virtio-net-pci,netdev=lan,romfile=,mac={mac}"]
    for node in (0, 1):
        command += ["-object", f"memory-backend-ram,id=ram{node},size={MEMORY_MB // 2}M",
                    "-numa", f"node,nodeid={node},cpus={node},memdev=ram{node}"]
    return command
