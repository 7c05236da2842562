#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Adds shared libraries, and the licences of all third-party C and C++ code, to a staged installation of drover."""
import argparse
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

GLIBC = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv))\.so\.\d+")
# The Debian package takes all other libraries from the system.
BUNDLED_IN_DEB = re.compile(r"libcgroup\.so\.\d+")
# One file of each header library or runtime that is compiled in, as a pattern for dpkg-query.
COMPILED_IN = ["/usr/include/boost/version.hpp", "/usr/include/fmt/format.h", "/usr/include/nlohmann/json.hpp",
               "/usr/include/tl/expected.hpp", "/usr/include/toml++/toml.h", "/usr/lib/*-linux-*/libc.a"]
COMMON_LICENCES = Path("/usr/share/common-licenses")


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, env=dict(os.environ, LC_ALL="C"))


def shared_libraries(prefix: Path) -> set[Path]:
    """Returns the libraries, other than glibc's, that the installed programs load directly or indirectly."""
    curl = Path(output("cc", "-print-file-name=libcurl.so.4").strip())  # loaded at run time
    listing = output("ldd", curl, prefix / "bin/drover", prefix / "libexec/drover/drover-confined",
                     *(prefix / "lib/drover/plugins").iterdir())
    if missing := re.search(r"(\S+) => not found", listing):
        sys.exit(f"cannot bundle {missing[1]}: it is not installed; run tools/setup and build again")
    linked = re.findall(r"(\S+) => (.+) \(0x", listing)
    return {curl} | {Path(path) for name, path in linked if not GLIBC.fullmatch(name)}


def owning_packages(files: list[Path]) -> set[str]:
    # dpkg may list a file of /usr/lib under /lib.
    patterns = ["*" + str(file.resolve()).removeprefix("/usr") for file in files]
    owners = re.findall(r"(?m)^(\S+?)(?:, \S+)*: /", output("dpkg-query", "--search", *patterns, *COMPILED_IN))
    return set(owners)


def write_notices(packages: set[str], notices: Path) -> None:
    """Copies each package's copyright file and the licence texts that it cites, and lists the source versions."""
    (notices / COMMON_LICENCES.name).mkdir(parents=True, exist_ok=True)
    rows = output("dpkg-query", "--show", "--showformat=${Package} ${source:Package} ${source:Version}\n", *packages)
    sources = set()
    for package, source, version in map(str.split, rows.splitlines()):
        sources.add(f"{source}={version}\n")
        text = Path("/usr/share/doc", package, "copyright").read_bytes()
        (notices / f"{source}.txt").write_bytes(text)
        for licence in COMMON_LICENCES.iterdir():
            if bytes(licence) in text:
                shutil.copyfile(licence, notices / COMMON_LICENCES.name / licence.name)
    (notices / "SOURCES").write_text("".join(sorted(sources)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("format", choices=["deb", "archive", "sdk"])
    parser.add_argument("prefix", type=Path)
    parser.add_argument("static_libraries", type=Path, nargs="*")
    args = parser.parse_args()
    os.umask(0o022)
    if args.format == "sdk":  # it has only static libraries
        write_notices(owning_packages([]), args.prefix / "share/doc/libdrover-plugin-sdk-dev/notices")
        return
    libraries = shared_libraries(args.prefix)
    bundled = [path for path in libraries if args.format == "archive" or BUNDLED_IN_DEB.fullmatch(path.name)]
    for library in bundled:
        shutil.copyfile(library, args.prefix / "lib/drover" / library.name)
    write_notices(owning_packages(bundled + args.static_libraries), args.prefix / "share/doc/drover/notices")


if __name__ == "__main__":
    try:
        main()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"{sys.argv[0]}: {error}\n"
                 "Packaging needs libraries that dpkg installed, with their copyright files in /usr/share/doc.")
