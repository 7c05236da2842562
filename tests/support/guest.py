# SPDX-License-Identifier: Apache-2.0
"""A qemu guest for tests: a Debian cloud kernel unpacked from its package (never installed), an initramfs made here of
busybox and what a test puts in, results by the serial console.

    kernel = guest.Kernel()
    image = guest.Initramfs(kernel)
    image.add_program("/bin/tool", "/usr/bin/tool")       # with its shared libraries
    image.add_modules("overlay")
    image.write(path, init="echo hello; exit 3")           # sh, as pid 1's child

Packages: qemu-system-x86, busybox-static, and apt-get to download the kernel's (kept in <build>/guest).
"""
import fcntl
import glob
import lzma
import os
import re
import shutil
import stat
import subprocess
import tempfile

from linkage import standard_path

BUILD = os.environ.get("DROVER_BUILD_DIR") or os.path.join(
    os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "release")
ETC = {
    "passwd": b"root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n",
    "group": b"root:x:0:\nnogroup:x:65534:\n",
    "resolv.conf": b"",
    "hosts": b"127.0.0.1 localhost\n",
}


class Missing(Exception):
    """A part that the guest needs is not on this machine; the text names it."""


def read_module(path: str) -> bytes:
    """Reads a kernel module by its .ko path. Debian 13 ships modules compressed."""
    with open(path, "rb") if os.path.exists(path) else lzma.open(path + ".xz") as file:
        return file.read()


class Kernel:
    """The kernel of linux-image-cloud-amd64: .image is its vmlinuz, .modules its directory of modules."""

    def __init__(self, folder=None):
        self.folder = folder or os.path.join(BUILD, "guest")
        os.makedirs(self.folder, exist_ok=True)
        with open(os.path.join(self.folder, "lock"), "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # tests run beside one another
            if not self._found():
                self._unpack()
        if not self._found():
            raise Missing("the kernel's package holds no vmlinuz")

    def _found(self):
        images = glob.glob(os.path.join(self.folder, "root/boot/vmlinuz-*"))
        if images:
            self.image = images[0]
            self.version = os.path.basename(images[0]).removeprefix("vmlinuz-")
            self.modules = os.path.join(self.folder, "root/usr/lib/modules", self.version)
            if not os.path.isdir(self.modules):  # before Debian 13
                self.modules = os.path.join(self.folder, "root/lib/modules", self.version)
        return bool(images)

    def _unpack(self):
        if not shutil.which("apt-get"):
            raise Missing("apt-get, to download a Debian kernel with")
        depends = subprocess.run(["apt-cache", "depends", "linux-image-cloud-amd64"], capture_output=True, text=True)
        names = re.findall(r"Depends: (linux-image-\S+)", depends.stdout)
        if not names:
            raise Missing("the package linux-image-cloud-amd64 (apt-cache does not know it: run apt-get update)")
        with tempfile.TemporaryDirectory(dir=self.folder) as temp:
            got = subprocess.run(["apt-get", "download", "-q", names[0]], cwd=temp, capture_output=True, text=True)
            packages = glob.glob(os.path.join(temp, "*.deb"))
            if got.returncode or not packages:
                raise Missing(f"the package {names[0]}: {got.stderr.strip()[-300:]}")
            subprocess.run(["dpkg-deb", "-x", packages[0], os.path.join(temp, "root")], check=True)
            os.rename(os.path.join(temp, "root"), os.path.join(self.folder, "root"))

    def module_files(self, *names):
        """Paths of modules with those they need before them, in the order of loading. Built in ones have no file."""
        needs = {}
        with open(os.path.join(self.modules, "modules.order")) as f:
            files = [line.strip() for line in f]
        by_name = {os.path.basename(path).removesuffix(".ko").replace("-", "_"): path for path in files}

        def visit(name):
            path = by_name.get(name.replace("-", "_"))
            if not path or path in needs:
                return
            depends = re.search(rb"\0depends=([^\0]*)\0", read_module(os.path.join(self.modules, path)))
            for other in filter(None, (depends.group(1).decode() if depends else "").split(",")):
                visit(other)
            needs[path] = True

        for name in names:
            visit(name)
        return [os.path.join(self.modules, path) for path in needs]


class Initramfs:
    """Collects files by their path in the guest, then writes them as a cpio archive (the kernel's "newc")."""

    def __init__(self, kernel):
        self.kernel = kernel
        self.files = {}  # path in the guest -> (mode, bytes or path on this machine)
        self.modules = []
        busybox = "/bin/busybox"
        if not os.path.exists(busybox) or needed_libraries(busybox):
            raise Missing("a static busybox (package busybox-static)")
        for folder in ("proc", "sys", "dev", "tmp", "root", "etc", "run", "bin", "sbin", "usr/bin", "usr/sbin",
                       "lib", "lib64", "usr/lib", "var/lib", "mnt"):
            self.add_folder("/" + folder)
        for name, content in ETC.items():
            self.add("/etc/" + name, content)
        self.files["/tmp"] = (stat.S_IFDIR | 0o1777, b"")
        self.add("/bin/busybox", busybox)
        applets = subprocess.run([busybox, "--list-full"], capture_output=True, text=True, check=True).stdout
        for applet in applets.split():
            self.files.setdefault("/" + applet, (stat.S_IFLNK | 0o777, b"/bin/busybox"))

    def add_folder(self, path, mode=0o755):
        parts = path.strip("/").split("/")
        for i in range(1, len(parts) + 1):
            self.files.setdefault("/" + "/".join(parts[:i]), (stat.S_IFDIR | mode, b""))

    def add(self, path, source, mode=None):
        """One file: bytes, or a path on this machine (symlinks followed)."""
        self.add_folder(os.path.dirname(path))
        if mode is None:
            mode = 0o644 if isinstance(source, bytes) else os.stat(source).st_mode & 0o7777
        self.files[path] = (stat.S_IFREG | mode, source)

    def add_program(self, path, source):
        """A program and the shared libraries it needs."""
        for library in needed_libraries(source):
            self.add(standard_path(library), os.path.realpath(library))
        self.add(path, source)

    def add_modules(self, *names):
        """Loaded before init's script starts, with what they need."""
        for source in self.kernel.module_files(*names):
            there = f"/lib/modules/{os.path.basename(source)}"
            if there not in self.modules:
                self.add(there, read_module(source))
                self.modules.append(there)

    def write(self, path, init):
        """`init` is a shell script; when it ends its exit status is told and the guest powers off."""
        load = "".join(f"insmod {module}\n" for module in self.modules)
        self.add("/init", f"""#!/bin/sh
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm
mount -t devpts devpts /dev/pts
mount -t tmpfs -o mode=1777 shm /dev/shm
ip link set lo up
{load}setsid sh /script < /dev/null
echo "guest-init: status $?"
sync
poweroff -f
""".encode(), 0o755)
        self.add("/script", init.encode(), 0o755)
        with open(path, "wb") as out:
            position = 0
            for number, (name, (mode, source)) in enumerate(sorted(self.files.items()), 1):
                if isinstance(source, bytes):
                    data = source
                else:
                    with open(source, "rb") as f:
                        data = f.read()
                position += cpio_entry(out, position, number, name.lstrip("/"), mode, data)
            cpio_entry(out, position, 0, "TRAILER!!!", 0, b"")


def cpio_entry(out, position, number, name, mode, data):
    raw = name.encode() + b"\0"
    head = b"070701" + b"".join(b"%08x" % value for value in (
        number, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(raw), 0)) + raw
    head += b"\0" * (-(position + len(head)) % 4)
    tail = b"\0" * (-len(data) % 4)
    out.write(head + data + tail)
    return len(head) + len(data) + len(tail)


def needed_libraries(program):
    """Absolute paths of the shared libraries of a program, its loader included; none for a static one."""
    listed = subprocess.run(["ldd", program], capture_output=True, text=True)
    missing = re.findall(r"(\S+) => not found", listed.stdout)
    if missing:
        raise Missing(f"shared libraries of {program}: {', '.join(missing)}")
    found = re.findall(r"(?:=> )?(/\S+) \(0x", listed.stdout)
    if "libssl" in listed.stdout and "libcurl" not in str(program):  # drover's programs load libcurl at run time
        curl = os.path.join(os.path.dirname(next(path for path in found if "libssl" in path)), "libcurl.so.4")
        found += [curl, *needed_libraries(curl)]
    return list(dict.fromkeys(found))


EXIT_CODE = 11  # of qemu when a guest writes 5 to the port of EXIT_DEVICE
EXIT_DEVICE = ["-device", "isa-debug-exit,iobase=0xf4,iosize=0x04"]


def boot_disk(text):
    """A disk whose boot sector writes `text` to the first serial port, then 5 to port 0xf4, then waits."""
    code = b"\xba\xf8\x03" + b"".join(b"\xb0" + bytes([c]) + b"\xee" for c in text.encode())  # mov al, c; out dx, al
    return (code + b"\xb0\x05\xe6\xf4" + b"\xf4\xeb\xfd").ljust(510, b"\0") + b"\x55\xaa"
