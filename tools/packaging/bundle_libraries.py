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

sys.dont_write_bytecode = True
from elf_imports import elf_files, needed_libraries, output  # noqa: E402
from glibc_fallback import add_fallback  # noqa: E402

GLIBC = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv))\.so\.\d+")
LOADED_AT_RUN_TIME = ["libcurl.so.4"]
# One file of each header library or runtime that is compiled in, as a pattern for dpkg-query.
COMPILED_IN = ["/usr/include/boost/version.hpp", "/usr/include/fmt/format.h", "/usr/include/nlohmann/json.hpp",
               "/usr/include/tl/expected.hpp", "/usr/include/toml++/toml.h", "/usr/lib/*-linux-*/libc.a"]
COMMON_LICENCES = Path("/usr/share/common-licenses")


def shared_libraries(prefix: Path, directories: list[Path]) -> set[Path]:
    """Returns the libraries in `directories`, other than glibc's, that the programs load directly or indirectly."""
    pending = LOADED_AT_RUN_TIME + [name for program in elf_files(prefix) for name in needed_libraries(program)]
    found: set[Path] = set()
    while pending:
        name = pending.pop()
        library = next((one / name for one in directories if (one / name).exists()), directories[-1] / name)
        if library in found or GLIBC.fullmatch(library.name):
            continue
        if not library.exists():
            sys.exit(f"cannot bundle {library}: it is not installed; run tools/setup and build again")
        found.add(library)
        pending += needed_libraries(library)
    return found


def dpkg_query(sysroot: Path, *arguments: str) -> str:
    return output("dpkg-query", f"--admindir={sysroot}/var/lib/dpkg", *arguments)


def owning_packages(sysroot: Path, files: list[Path]) -> set[str]:
    # dpkg may list a file of /usr/lib under /lib.
    patterns = ["*/" + str(file.resolve().relative_to(sysroot.resolve())).removeprefix("usr/") for file in files]
    return set(re.findall(r"(?m)^(\S+?)(?:, \S+)*: /", dpkg_query(sysroot, "--search", *patterns, *COMPILED_IN)))


def write_notices(sysroot: Path, files: list[Path], notices: Path) -> None:
    """Copies the copyright file of each file's package and the licences that it cites, and lists source versions."""
    (notices / COMMON_LICENCES.name).mkdir(parents=True, exist_ok=True)
    rows = dpkg_query(sysroot, "--show", "--showformat=${Package} ${source:Package} ${source:Version}\n",
                      *owning_packages(sysroot, files))
    sources = set()
    for package, source, version in map(str.split, rows.splitlines()):
        sources.add(f"{source}={version}\n")
        text = Path(sysroot, "usr/share/doc", package, "copyright").read_bytes()
        (notices / f"{source}.txt").write_bytes(text)
        for licence in COMMON_LICENCES.iterdir():
            if bytes(licence) in text:
                shutil.copyfile(licence, notices / COMMON_LICENCES.name / licence.name)
    (notices / "SOURCES").write_text("".join(sorted(sources)))


def write_gcc_notice(gcc: Path, notices: Path) -> None:
    """The C++ runtime need not come from a package, but it has the same licence as the package of that name."""
    licence = Path("/usr/share/doc/libstdc++6/copyright").read_text()
    (notices / "gcc-runtime.txt").write_text(
        f"libstdc++ and libgcc are those of GCC {gcc.name} for {gcc.parent.name}.\n"
        f"Their source code is at https://gcc.gnu.org/releases.html.\n\n{licence}")
    shutil.copyfile(COMMON_LICENCES / "GPL-3", notices / COMMON_LICENCES.name / "GPL-3")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("product", choices=["drover", "sdk"])
    parser.add_argument("sysroot", type=Path)
    parser.add_argument("triplet", help="such as x86_64-linux-gnu")
    parser.add_argument("prefix", type=Path)
    parser.add_argument("static_libraries", type=Path, nargs="*")
    parser.add_argument("--gcc", type=Path, help="the directory of the compiler's libstdc++.a")
    parser.add_argument("--strip", default="strip", help="the toolchain's strip program")
    args = parser.parse_args()
    os.umask(0o022)
    if args.product == "sdk":  # it has only static libraries
        write_notices(args.sysroot, [], args.prefix / "share/doc/libdrover-plugin-sdk-dev/notices")
        return
    libraries = shared_libraries(args.prefix, [args.gcc, args.sysroot / "usr/lib" / args.triplet])
    for library in libraries:
        copy = shutil.copyfile(library, args.prefix / "lib/drover" / library.name)
        if library.parent == args.gcc:  # unlike a package's libraries, these have their debug information
            output(args.strip, "--strip-unneeded", copy)
        add_fallback(copy, copy.with_name("libdrover-glibc-compat.so"))
    notices = args.prefix / "share/doc/drover/notices"
    packaged = [library for library in libraries if library.parent != args.gcc]
    write_notices(args.sysroot, [*packaged, *args.static_libraries], notices)
    write_gcc_notice(args.gcc, notices)


if __name__ == "__main__":
    try:
        main()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"{sys.argv[0]}: {error}\n"
                 "Packaging needs libraries that dpkg installed, with their copyright files in /usr/share/doc.")
