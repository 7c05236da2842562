# SPDX-License-Identifier: Apache-2.0
"""Reads the dynamic section of a program."""
import re
import subprocess
from pathlib import Path

GLIBC = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread))\.so\.\d+")


def dynamic_entries(program: str | Path, tag: str) -> list[str]:
    section = subprocess.check_output(["readelf", "--dynamic", program], text=True)
    return re.findall(rf"\((?:{tag})\).*\[(.*)\]", section)


def libraries_beyond_glibc(program: str | Path) -> set[str]:
    """Returns the program's direct dependencies without their suffixes, such as "libssl"."""
    return {name.partition(".so")[0] for name in dynamic_entries(program, "NEEDED") if not GLIBC.fullmatch(name)}


def standard_path(library: str) -> str:
    """Returns where a system without ld.so.cache finds this host's library, such as that of a GCC in /opt."""
    return library if library.startswith(("/lib", "/usr/lib")) else f"/usr/lib/{Path(library).name}"
