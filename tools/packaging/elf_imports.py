# SPDX-License-Identifier: Apache-2.0
"""Reads the libraries, symbols and glibc versions that an ELF file of any architecture needs."""
import os
import re
import subprocess
from pathlib import Path
from typing import NamedTuple

OLDEST_GLIBC = "2.34"


class VersionNeed(NamedTuple):
    library: str
    version: str  # without "GLIBC_"
    offset: int  # of its Elf64_Vernaux in the file


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, env=dict(os.environ, LC_ALL="C"))


def elf_files(tree: Path) -> list[Path]:
    def is_elf(path: Path) -> bool:
        with open(path, "rb") as file:
            return file.read(4) == b"\x7fELF"
    return [path for path in (tree, *sorted(tree.rglob("*")))
            if path.is_file() and not path.is_symlink() and is_elf(path)]


def needed_libraries(file: Path) -> list[str]:
    return re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "--dynamic", file))


def glibc_needs(file: Path) -> list[VersionNeed]:
    listing = output("readelf", "--version-info", "--wide", file)
    section = re.search(r"(?s)Version needs section.*?Offset: (\w+)(.*?)(?:\n\n|\Z)", listing)
    if not section:
        return []
    return [VersionNeed(library.split()[0], version, int(section[1], 16) + int(offset, 16))
            for library in section[2].split("File: ")[1:]
            for offset, version in re.findall(r"(\w+): +Name: GLIBC_(\S+)", library)]


def version_numbers(version: str) -> list[int]:
    """Returns no numbers for a named version, such as PRIVATE or ABI_DT_RELR."""
    return [int(part) for part in version.split(".") if part.isdigit()]


def is_portable(version: str) -> bool:
    numbers = version_numbers(version)
    return bool(numbers) and numbers <= version_numbers(OLDEST_GLIBC)


def unportable_imports(file: Path) -> dict[str, list[str]]:
    """Returns each version that the file needs beyond the oldest supported glibc, with its symbols."""
    versions = [need.version for need in glibc_needs(file) if not is_portable(need.version)]
    symbols = output("readelf", "--dyn-syms", "--wide", file) if versions else ""
    return {version: re.findall(rf"(\w+)@GLIBC_{re.escape(version)} ", symbols) for version in versions}
