#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the version of glibc that a program or a directory tree needs, or checks that a release may need it."""
import argparse
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from elf_imports import OLDEST_GLIBC, elf_files, glibc_needs, unportable_imports, version_numbers  # noqa: E402


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["print", "check"])
    parser.add_argument("path", type=Path)
    args = parser.parse_args()
    files = elf_files(args.path)
    if not files:
        sys.exit(f"found no programs in {args.path}")
    if args.action == "print":
        print(max((need.version for file in files for need in glibc_needs(file)), key=version_numbers))
    elif problems := [f"{file} needs GLIBC_{version}: {' '.join(symbols)}\n"
                      for file in files for version, symbols in unportable_imports(file).items()]:
        sys.exit(f"{''.join(problems)}A release must run with glibc {OLDEST_GLIBC}. "
                 "Build it on Debian 12, and see tools/packaging/README.md for new symbols.")


if __name__ == "__main__":
    main()
