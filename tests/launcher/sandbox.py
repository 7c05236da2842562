# SPDX-License-Identifier: Apache-2.0
"""Sets up a test's network and file systems. This separates tests from each other; it is no security boundary."""
import os
import subprocess
import sys
from pathlib import Path

import linux
from cgroups import Cgroups

# Agents take their address from the default route. The interface has no peer, so no packet leaves the namespace.
ADDRESS = "198.51.100.2"
NETWORK = f"""link set lo up
link add eth0 type bridge
address add {ADDRESS}/24 dev eth0
link set eth0 up
route add default via 198.51.100.1
"""
# The sandbox's private directories and their modes. Those in ON_DISK are not on tmpfs, because fsync and overlayfs need
# a real file system.
ON_DISK = {"/tmp": 0o1777, "/var/tmp": 0o1777, "/var/lib/cni": 0o755, "/var/lib/drover-plugins": 0o700}
IN_MEMORY = {"/run": 0o755, "/dev/shm": 0o1777}


def _inputs() -> list[Path]:
    """Lists the directories that the test needs and the private mounts would hide, such as a checkout in /tmp."""
    names = [str(Path(__file__).resolve().parents[2]), os.getcwd(), sys.prefix]
    for variable, value in os.environ.items():
        if variable in ("PATH", "HOME", "CCACHE_DIR", "XDG_CACHE_HOME") or variable.startswith("DROVER_"):
            names += filter(os.path.isabs, value.split(os.pathsep))
    paths = {Path(name).resolve() for name in names if os.path.isdir(name)}
    hidden = {path for path in paths if any(Path(private) in path.parents for private in (*ON_DISK, *IN_MEMORY))}
    return sorted(path for path in hidden if hidden.isdisjoint(path.parents))


def _mount_private_directories(scratch: Path) -> None:
    sources: dict[Path, Path] = {}
    for target, mode in ON_DISK.items():
        source = sources[Path(target)] = scratch / target.strip("/").replace("/", "-")
        source.mkdir()
        source.chmod(mode)
    sources.update({path: path for path in _inputs()})
    # Open every source first: the mounts hide their paths.
    descriptors = {target: os.open(source, os.O_PATH) for target, source in sources.items()}
    for target, mode in IN_MEMORY.items():
        linux.mount("tmpfs", target, "tmpfs", options=f"mode={mode:o}")
    for path, descriptor in descriptors.items():
        path.mkdir(parents=True, exist_ok=True)
        linux.mount(f"/proc/self/fd/{descriptor}", path, flags=linux.MS_BIND | linux.MS_REC)
        os.close(descriptor)


def _replace_resolver() -> None:
    """Points DNS at a closed port, so that lookups fail at once instead of timing out."""
    source, target = Path("/run/resolv.conf"), Path("/etc/resolv.conf").resolve()
    source.write_text(f"nameserver {ADDRESS}\n")
    if not target.exists():  # /etc/resolv.conf is a dangling link into the sandbox's empty /run
        target.parent.mkdir(parents=True, exist_ok=True)
        target.touch()
    linux.mount(source, target, flags=linux.MS_BIND)


def enter(scratch: Path, cgroups: Cgroups) -> None:
    """Moves the calling process, which is the first of a new PID namespace, into the sandbox."""
    directory = os.getcwd()
    cgroups.enter()
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET | os.CLONE_NEWIPC)
    linux.mount("", "/", flags=linux.MS_REC | linux.MS_PRIVATE)
    for kind, target in (("proc", "/proc"), ("sysfs", "/sys")):
        linux.detach(target)
        linux.mount(kind, target, kind)
    cgroups.mount()
    _mount_private_directories(scratch)
    _replace_resolver()
    subprocess.run(["ip", "-batch", "-"], input=NETWORK, text=True, check=True)
    os.chdir(directory)
    for variable in ("TMPDIR", "XDG_RUNTIME_DIR"):
        os.environ.pop(variable, None)
