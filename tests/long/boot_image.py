# SPDX-License-Identifier: Apache-2.0
"""Turns a root file system into an image that tests/host/machine.py can boot under qemu."""
import shutil
from pathlib import Path

from require import require_program
from root_systems import put
from steps import run

# No agent may ask a cloud's metadata service.
NO_CLOUD = " ".join(f"{cloud}_ENV_URL=http://127.0.0.1:1" for cloud in ("AWS", "GCE", "AZURE", "DO"))
# Takes the place of udev and networkd, which are slow under emulation. The address is on the kernel's command line.
START_SSH = """modprobe -a virtio_pci virtio_net
set -- $(sed 's/.* ip=//; s/:/ /g' /proc/cmdline)
ip address add $1/24 dev eth0
ip link set eth0 up
ip route add default via $2
mkdir -p /run/sshd
exec /usr/sbin/sshd -D
"""
FILES = {
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/machine-id": "",
    "etc/resolv.conf": "nameserver 192.0.2.1\n",
    "etc/ssh/sshd_config": f"HostKey /etc/ssh/key\nLoginGraceTime 0\nSetEnv {NO_CLOUD}\n",
    "etc/start-ssh": START_SSH,
    "etc/systemd/system.conf": f"[Manager]\nDefaultEnvironment={NO_CLOUD}\nDefaultTimeoutStartSec=600\n",
    "etc/systemd/system/multi-user.target.d/ssh.conf": "[Unit]\nWants=ssh.service\n",
    "etc/systemd/system/ssh.service": "[Service]\nExecStart=/bin/sh -e /etc/start-ssh\n",
}


def make_boot_image(base: Path, release: Path, image: Path) -> None:
    """Creates the directory `image`. The machine has the release's packages in root's home."""
    image.mkdir()
    root = image / "root"
    run("cp", "--archive", base, root)
    shutil.rmtree(root / "etc/systemd/system")
    for name, text in FILES.items():
        put(root / name, text)
    for unit in ("getty.target", "timers.target"):
        (root / "etc/systemd/system" / unit).symlink_to("/dev/null")
    for key in (image / "key", root / "etc/ssh/key"):
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", key)
    put(root / "root/.ssh/authorized_keys", (image / "key.pub").read_text())
    run("cp", *release.glob("drover_*.deb"), *release.glob("drover-*.rpm"), root / "root")
    kernel, = root.glob("boot/vmlinuz-*")
    kernel.rename(image / "vmlinuz")
    run(require_program("mkfs.ext4"), "-q", "-d", root, image / "disk", "16G")
    shutil.rmtree(root)
