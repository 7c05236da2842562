# SPDX-License-Identifier: Apache-2.0
"""Builds container images in memory, from literal files and from the programs that Debian has installed."""
import bz2
import dataclasses
import functools
import gzip
import hashlib
import io
import json
import lzma
import platform
import re
import subprocess
import tarfile
from pathlib import Path
from typing import Any

from linkage import standard_path
from require import require_program

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
Entry = tuple[tarfile.TarInfo, bytes]


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def file(path: str, content: str | bytes = b"", **fields: Any) -> Entry:
    """Returns a tar entry. The fields are those of TarInfo, such as mode, uid and type."""
    data = content.encode() if isinstance(content, str) else content
    info = tarfile.TarInfo(path)
    for name, value in {"size": len(data), **fields}.items():
        setattr(info, name, value)
    return info, data


def directory(path: str, mode: int = 0o755, **fields: Any) -> Entry:
    return file(path, type=tarfile.DIRTYPE, mode=mode, **fields)


def symlink(path: str, target: str) -> Entry:
    return file(path, type=tarfile.SYMTYPE, linkname=target)


def layer(*entries: Entry) -> bytes:
    """Returns an uncompressed tar archive."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for info, data in entries:
            archive.addfile(info, io.BytesIO(data))
    return out.getvalue()


@functools.cache
def compress(data: bytes, method: str = "gzip") -> bytes:
    if method == "zstd":
        return subprocess.check_output([require_program("zstd"), "-1", "-c"], input=data)
    if method == "xz":
        return lzma.compress(data, preset=0)
    if method == "bzip2":
        return bz2.compress(data)
    return gzip.compress(data, 1, mtime=0) if method else data


@dataclasses.dataclass
class Image:
    layers: list[bytes]
    config: dict[str, Any] = dataclasses.field(default_factory=dict)  # Cmd, Env, User and so on
    architecture: str = ARCHITECTURE
    diff_ids: list[str] | None = None  # replaces the layers' true digests

    def extend(self, *entries: Entry, **config: Any) -> "Image":
        """Returns a copy with these settings and, if there are entries, another layer."""
        return Image(self.layers + ([layer(*entries)] if entries else []), self.config | config)

    def config_blob(self) -> bytes:
        rootfs = {"type": "layers", "diff_ids": self.diff_ids or [digest(data) for data in self.layers]}
        return json.dumps({"os": "linux", "architecture": self.architecture, "config": self.config,
                           "rootfs": rootfs}).encode()

    def archive(self, name: str) -> bytes:
        """Returns the image in the format of `docker save`."""
        layers = {f"{number}.tar": data for number, data in enumerate(self.layers)}
        manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": list(layers)}]
        return layer(file("manifest.json", json.dumps(manifest)), file("config.json", self.config_blob()),
                     *(file(path, data) for path, data in layers.items()))


def program(path: str, installed: str) -> Entry:
    return file(path, Path(require_program(installed)).read_bytes(), mode=0o755)


def libraries(*programs: str) -> list[Entry]:
    listing = subprocess.check_output(["ldd", *map(require_program, programs)], text=True)
    paths = sorted(set(re.findall(r"(/\S+) \(0x", listing)))
    return [file(standard_path(path)[1:], Path(path).read_bytes(), mode=0o755) for path in paths]


@functools.cache
def busybox_image() -> Image:
    """Returns one layer with a shell and the users root, nginx (101), redis (999) and nobody."""
    applets = subprocess.check_output([require_program("busybox"), "--list"], text=True).split()
    users = [("root", 0, "/root"), ("nginx", 101, "/"), ("redis", 999, "/data"), ("nobody", 65534, "/")]
    return Image([]).extend(
        directory("bin"), directory("etc"), directory("root", 0o700), directory("tmp", 0o1777),
        program("bin/busybox", "busybox"),
        *(symlink(f"bin/{name}", "/bin/busybox") for name in applets if name != "busybox"),
        file("etc/passwd", "".join(f"{name}:x:{uid}:{uid}::{home}:/bin/sh\n" for name, uid, home in users)),
        file("etc/group", "".join(f"{name}:x:{uid}:\n" for name, uid, _ in users)),
        Env=["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin"], Cmd=["sh"])


@functools.cache
def redis_image() -> Image:
    """Returns Redis on port 6379, running as the user redis."""
    server = "redis-check-rdb"  # Debian's redis-server is a symlink to this program
    return busybox_image().extend(*libraries(server, "redis-cli")).extend(
        program("usr/bin/redis-server", server), program("usr/bin/redis-cli", "redis-cli"),
    ).extend(
        directory("data", uid=999, gid=999), file("usr/local/bin/entrypoint", '#!/bin/sh\nexec "$@"\n', mode=0o755),
        Entrypoint=["entrypoint"], Cmd=["redis-server", "--protected-mode", "no"], User="redis", WorkingDir="/data",
        Volumes={"/data": {}}, ExposedPorts={"6379/tcp": {}})


# Prints what a copy of volume_image()'s /data must keep, and what only a plain directory allows.
VOLUME_SCRIPT = """cd /data; stat -c '%n %u %g %a %h %F' . db db/* link; stat -c '%s %Y' db/file; cat link
db/grep CapEff /proc/self/status; inode=$(stat -c %i db/file); mv db old && [ $(stat -c %i old/file) = $inode ] &&
[ $(stat -c %d .) != $(stat -c %d /) ] && echo renamed"""


def volume_image() -> Image:
    """Returns an image whose volume /data has content, including a program with the capability CAP_KILL."""
    capability = "\x01\0\0\x02\x20" + "\0" * 15
    return busybox_image().extend(
        directory("data", 0o750, uid=999, gid=7), directory("data/db", 0o2775, uid=999, gid=50),
        file("data/db/file", "content\n", mode=0o4644, uid=101, mtime=1000),
        file("data/db/same", type=tarfile.LNKTYPE, linkname="data/db/file", mode=0o4644, uid=101, mtime=1000),
        file("data/db/pipe", type=tarfile.FIFOTYPE), symlink("data/link", "db/file"),
        file("data/db/grep", Path(require_program("busybox")).read_bytes(), mode=0o755,
             pax_headers={"SCHILY.xattr.security.capability": capability}),
        Volumes={"/data": {}})


NGINX_CONF = """user nginx;
error_log /var/log/nginx/error.log notice;
events {}
http {
  access_log /var/log/nginx/access.log;
  server { listen 80; root /usr/share/nginx/html; }
}
"""


@functools.cache
def nginx_image() -> Image:
    """Returns nginx on port 80. It logs through /dev/stdout, and its last layer deletes the page /deleted.html."""
    html = "usr/share/nginx/html"
    return busybox_image().extend(*libraries("nginx")).extend(
        program("usr/sbin/nginx", "nginx"), directory("run"), directory("var/lib/nginx"), file(f"{html}/deleted.html"),
    ).extend(
        file("etc/nginx/nginx.conf", NGINX_CONF), file(f"{html}/index.html", "hello from nginx\n"),
        file(f"{html}/.wh.deleted.html"),
        symlink("var/log/nginx/access.log", "/dev/stdout"), symlink("var/log/nginx/error.log", "/dev/stderr"),
        Cmd=["nginx", "-g", "daemon off;"], StopSignal="SIGQUIT", ExposedPorts={"80/tcp": {}})
