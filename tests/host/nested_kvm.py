# SPDX-License-Identifier: Apache-2.0
"""Runs an existing Python test in an emulated guest that has a working /dev/kvm, under the launcher there.

The guest runs Debian's cloud kernel on this machine's root file system, which it mounts read-only under an overlay.
It therefore has the same programs, checkout and build, and needs no image. It has cgroup v2, and no network.
"""
import argparse
import contextlib
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import guest
from drover import wait_for
from require import BUILD, SOURCE, require, require_prepared, require_program

MEMORY_MB = 4096
DISK_BYTES = 32 << 30  # sparse
VIRTIOFSD_PATH = "/usr/libexec:/usr/lib/qemu"  # on Debian 13 and 12

# The launcher keeps a test's files in /var/tmp, which must be able to hold overlay layers itself.
BOOT = """#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t devtmpfs dev /dev
for module in {modules}; do insmod $module; done
mkdir /host /changes
mount -t virtiofs -o ro host /host
mount -t tmpfs -o mode=755 changes /changes
mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work root /mnt
mkdir -p /mnt/usr/lib/modules
mount --bind /host{modules_dir} /mnt/usr/lib/modules
until [ -e /dev/nvme0n1 ] && [ -e /dev/vport1p1 ]; do sleep 0.1; done
mount -t ext4 -o nobarrier /dev/nvme0n1 /mnt/var/tmp
chmod 1777 /mnt/var/tmp
mount --move /dev /mnt/dev
cd /mnt
mkdir dev/pts dev/shm
mount -t devpts -o ptmxmode=666 devpts dev/pts
mount -t tmpfs shm dev/shm
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 run run
cp /script run/script
exec switch_root /mnt /bin/sh /run/script
"""
RUN = """modprobe -a kvm_amd tun
chmod 666 /dev/net/tun
cd {source}
{command} </dev/null >/dev/vport1p1 2>&1
echo "test exited with $?"
echo o >/proc/sysrq-trigger
sleep 60
"""


def index_modules(kernel: guest.Kernel, directory: Path) -> Path:
    """Returns a directory to mount at /lib/modules, from which the guest loads modules on demand."""
    modules: Path = directory / "lib/modules" / kernel.version
    modules.mkdir(parents=True)
    for name in ("kernel", "modules.builtin", "modules.builtin.modinfo", "modules.order"):
        (modules / name).symlink_to(Path(kernel.modules, name).resolve())
    subprocess.run([require_program("depmod"), "-b", directory, kernel.version], check=True)
    return modules.parent


def write_initramfs(kernel: guest.Kernel, directory: Path, command: list[str]) -> None:
    environment = {name: value for name, value in os.environ.items()
                   if name.startswith("DROVER_") or name.endswith("_ENV_URL") or name in ("CI", "HOME")}
    environment |= {"DROVER_BUILD_DIR": BUILD, "PATH": f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"}
    command = ["env", *map("=".join, environment.items()), *command]
    image = guest.Initramfs(kernel)
    image.add_modules("virtio_ring", "virtio_pci", "virtio_console", "virtiofs", "overlay")
    boot = BOOT.format(modules=" ".join(image.modules), modules_dir=shlex.quote(str(index_modules(kernel, directory))))
    image.add("/boot.sh", boot.encode(), 0o755)
    image.write(directory / "initrd", RUN.format(source=shlex.quote(SOURCE), command=shlex.join(command)))


def qemu_command(kernel: guest.Kernel) -> list[str]:
    """Returns the command for qemu, which emulates AMD's virtualization extensions on any host."""
    parameters = ("rdinit=/boot.sh console=ttyS0 quiet panic=-1 no_timer_check mitigations=off cryptomgr.notests "
                  "norandmaps")
    # With two CPUs, QEMU 7.2 can crash the guest's kernel while it runs several VMs.
    return [require_program("qemu-system-x86_64"), "-accel", "tcg", "-cpu", "max,la57=off", "-smp", "1",
            "-m", str(MEMORY_MB), "-object", f"memory-backend-memfd,id=ram,size={MEMORY_MB}M,share=on",
            "-machine", "memory-backend=ram", "-nodefaults", "-no-reboot", "-display", "none",
            "-serial", "file:console", "-kernel", os.path.abspath(kernel.image), "-initrd", "initrd",
            "-append", parameters,
            "-drive", "id=disk,file=disk,format=raw,if=none,cache=unsafe", "-device", "nvme,drive=disk,serial=0",
            "-chardev", "socket,id=root,path=virtiofs", "-device", "vhost-user-fs-pci,chardev=root,tag=host",
            "-chardev", "file,id=output,path=/dev/stdout,append=on", "-device", "virtio-serial-pci",
            "-device", "virtserialport,chardev=output"]


def run_in_guest(command: list[str]) -> int:
    """Runs a command in the checkout, passes its output through, and returns its exit code."""
    require(os.geteuid() == 0, "needs root")
    virtiofsd = shutil.which("virtiofsd", path=VIRTIOFSD_PATH)
    require(virtiofsd, "virtiofsd is not installed (on Debian 13, run apt install virtiofsd)")
    require_prepared("guest/root")
    kernel = guest.Kernel()
    with contextlib.ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="drover-nested-")))
        write_initramfs(kernel, directory, command)
        with open(directory / "disk", "wb") as disk:
            disk.truncate(DISK_BYTES)
        subprocess.run([require_program("mkfs.ext4"), "-q", "-O", "^has_journal", directory / "disk"], check=True)
        server = cleanup.enter_context(subprocess.Popen(
            [str(virtiofsd), f"--socket-path={directory}/virtiofs", "-o", "source=/,cache=always,sandbox=chroot"],
            stderr=cleanup.enter_context(open(directory / "log", "wb"))))
        cleanup.callback(server.kill)
        wait_for("virtiofsd", lambda: server.poll() is not None or (directory / "virtiofs").exists())
        assert server.poll() is None, (directory / "log").read_text()
        subprocess.run(qemu_command(kernel), cwd=directory, stdin=subprocess.DEVNULL, check=True)
        console = (directory / "console").read_text(errors="replace")
    exited = re.search(r"test exited with (\d+)", console)
    if not exited or exited[1] != "0":
        print(f"--- console of the guest ---\n{console[-4000:]}", flush=True)
    return int(exited[1]) if exited else 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", action="append", default=[], help="skip the test unless this is on PATH")
    parser.add_argument("test", help="a Python file in the source tree")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    for name in args.program:
        require(shutil.which(name), f"{name} is not on PATH; it has no package (see docs/internals/testing.md)")
    return run_in_guest(["tests/launcher/launch.py", "test", "--", "python3", "-u", args.test, *args.arguments])


if __name__ == "__main__":
    sys.exit(main())
