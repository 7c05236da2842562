# SPDX-License-Identifier: Apache-2.0
"""The disk images of the test machines. tests/prepare.py builds them into a cache that all checkouts share."""
import dataclasses
import fcntl
import hashlib
import os
import subprocess
import tempfile
from pathlib import Path

from debian_mirror import debian_mirror

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "drover" / "host"
BUILD_SCRIPT = Path(__file__).resolve().with_name("build-image")


@dataclasses.dataclass(frozen=True)
class Image:
    name: str
    packages: list[str]

    @property
    def directory(self) -> Path:
        """Names the image after its recipe, so that a change to the recipe causes a new build."""
        recipe = BUILD_SCRIPT.read_bytes() + " ".join(sorted(self.packages)).encode()
        return CACHE / f"{self.name}-{hashlib.sha256(recipe).hexdigest()[:16]}"

    def build(self) -> None:
        """Builds the image unless it is cached. Needs the network, and root or sudo."""
        directory = self.directory
        CACHE.mkdir(parents=True, exist_ok=True)
        with open(CACHE / "lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if directory.exists():
                return
            with tempfile.TemporaryDirectory(dir=CACHE, ignore_cleanup_errors=True) as staging:
                sudo = ["sudo", "-E"] if os.geteuid() else []
                subprocess.run([*sudo, "unshare", "--mount", str(BUILD_SCRIPT), debian_mirror(), *self.packages],
                               cwd=staging, stdin=subprocess.DEVNULL, check=True)
                os.rename(staging, directory)


# A machine cannot download anything, so this has busybox and the dependencies of drover's package.
BASE = Image("base", """
    busybox-static ca-certificates e2fsprogs iptables libarchive13t64 libcares2 libcjose0 libcurl4t64 libhwloc15
    libisal2 libjemalloc2 libmnl0 libnss-resolve libsnappy1v5 libsqlite3-0 libxml2 libyaml-0-2 passwd runc skopeo
    tzdata
""".split())

# For tests with the label host-long.
NFS = Image("nfs", [*BASE.packages, "autofs", "libnss-extrausers", "nfs-kernel-server"])
FULL = Image("full", BASE.packages + """
    containernetworking-plugins curl default-jdk-headless docker-cli docker-registry docker.io firewalld lxc nftables
    nginx python3 qemu-system-x86 redis-tools systemd-oomd zstd
""".split())
