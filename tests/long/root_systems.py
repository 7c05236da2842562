# SPDX-License-Identifier: Apache-2.0
"""Makes the root file systems on which the release files are tested, and keeps them in build/distributions."""
import re
import shutil
import tempfile
from pathlib import Path

from debian_mirror import debian_mirror
from require import require_program
from steps import SOURCE, announce, run

CACHE = SOURCE / "build/distributions"
ENTER_ROOT = Path(__file__).resolve().with_name("enter-root")
RHEL9, ARM64 = "rhel9", "arm64"
RHEL_GLIBC = "sysroot_linux-64=2.34=h087de78_3"  # conda-forge's copy of AlmaLinux 9's
RHEL_CA_BUNDLE = "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
DEBIAN_CA_BUNDLE = "etc/ssl/certs/ca-certificates.crt"
MERGE_USR = 'cd "$1" && for name in bin lib lib64 sbin; do mkdir -p usr/$name && ln -s usr/$name .; done'
# The dependencies of drover's packages, and what a virtual machine needs.
MACHINE_PACKAGES = """ca-certificates dbus iproute2 iptables kmod openssh-server passwd procps runc systemd-sysv
    tiny-initramfs tzdata""".split()


def put(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)  # a symbolic link could lead into the host's file system
    path.write_text(text)


def bootstrap(program: str, suite: str, root: Path, *options: str) -> None:
    # The program mounts /proc and /sys under `root`. A private mount namespace keeps the removal of the staging
    # directory from descending into those mounts.
    run("unshare", "--mount", "--propagation", "private", require_program(program), "--variant=minbase",
        *options, suite, root, debian_mirror())


def replace_glibc(root: Path, micromamba: str) -> None:
    download = root.with_name("glibc")
    run(micromamba, "create", "--yes", "--quiet", "--no-deps", "--prefix", download, "--override-channels",
        "--channel", "conda-forge", RHEL_GLIBC)
    for name in (root / "var/lib/dpkg/info/libc6:amd64.list").read_text().split():
        if re.fullmatch(r"/lib.*\.so[.\d]*", name):
            (root / name[1:]).unlink()
    for library in download.glob("*/sysroot/lib64/*.so.*"):
        shutil.copy(library, root / "lib64")
    put(root / "etc/ld.so.conf.d/lib64.conf", "/lib64\n")
    run("chroot", root, "/sbin/ldconfig")
    run("sed", "-i", "s/= 127/= 1/", root / "usr/bin/ldd")  # it expects the old loader's exit code
    status = root / "var/lib/dpkg/status"
    put(status, re.sub(r"(Package: libc6\n(?:.+\n)*?Version: ).*", r"\g<1>2.34", status.read_text()))


def imitate_rhel9(root: Path) -> None:
    """Gives Debian 11 RHEL 9's C library, CA layout and name. It has the same rpm, and a systemd without ExitType."""
    micromamba = require_program("micromamba")
    # debootstrap cannot choose among the alternatives in the kernel's dependencies.
    bootstrap("mmdebstrap", "bullseye", root, f"--include={','.join(MACHINE_PACKAGES)},rpm,linux-image-cloud-amd64",
              f"--setup-hook={MERGE_USR}", "--dpkgopt=force-unsafe-io")
    replace_glibc(root, micromamba)
    put(root / RHEL_CA_BUNDLE, (root / DEBIAN_CA_BUNDLE).read_text())
    for name in ("etc/ssl", "usr/lib/ssl"):
        shutil.rmtree(root / name)
    for name, target in (("etc/pki/tls/certs/ca-bundle.crt", RHEL_CA_BUNDLE), ("etc/pki/tls/cert.pem", RHEL_CA_BUNDLE),
                         ("etc/ssl/certs", "etc/pki/tls/certs")):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).symlink_to(f"/{target}")
    put(root / "etc/os-release", 'ID="almalinux"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.5"\n')


def unpack_arm64(root: Path) -> None:
    """Unpacks Debian for arm64. Its packages' scripts cannot run here, so this does the few steps that matter."""
    run(SOURCE / "tools/packaging/unpack-arm64", root, *MACHINE_PACKAGES, *"""base-files base-passwd bash busybox-static
        coreutils dash diffutils dpkg findutils grep libc-bin linux-image-cloud-arm64 sed tar util-linux""".split())
    for name in ("passwd", "group"):
        shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
    run("systemd-sysusers", f"--root={root}", "--inline", "u sshd", "u messagebus")
    for program in ("iptables", "ip6tables"):
        for suffix in ("", "-restore", "-save"):
            (root / f"usr/sbin/{program}{suffix}").symlink_to("xtables-nft-multi")
    modules, = (root / "lib/modules").iterdir()
    run(require_program("depmod"), "--basedir", root, modules.name)


def base_system(name: str) -> Path:
    """Returns the root of RHEL9, ARM64 or a minimal Debian suite. Callers change only a copy."""
    base = CACHE / name
    if not base.exists():
        announce(f"bootstrapping {name}")
        with tempfile.TemporaryDirectory(dir=CACHE) as staging:
            root = Path(staging, "root")
            if name == RHEL9:
                imitate_rhel9(root)
            elif name == ARM64:
                unpack_arm64(root)
            else:
                bootstrap("debootstrap", name, root)
            root.rename(base)
    return base
