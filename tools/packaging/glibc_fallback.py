# SPDX-License-Identifier: Apache-2.0
"""Lets a bundled library load with an older glibc, by taking the functions that this lacks from a fallback library."""
import re
import shutil
import sys
from pathlib import Path

from elf_imports import glibc_needs, is_portable, output, unportable_imports

VNA_HASH, VNA_NAME = 0, 8  # offsets of two four-byte fields in Elf64_Vernaux


def drop_unportable_versions(library: Path) -> None:
    """Overwrites each requirement that is too new with an older one. The loader checks even those without symbols."""
    needs = glibc_needs(library)
    older = {need.library: need.offset for need in needs if is_portable(need.version)}
    data = bytearray(library.read_bytes())
    for need in needs:
        if not is_portable(need.version):
            for field in (VNA_HASH, VNA_NAME):
                source, target = older[need.library] + field, need.offset + field
                data[target:target + 4] = data[source:source + 4]
    library.write_bytes(data)


def add_fallback(library: Path, fallback: Path) -> None:
    """Changes the library only if the fallback defines everything that it would miss.

    The imports lose their versions, so they bind to the first definition. That is glibc's where it has one, because
    the loader searches a program's direct dependencies first.
    """
    imports = unportable_imports(library).values()
    if not imports or not all(imports):
        return
    missing = {symbol for symbols in imports for symbol in symbols}
    if not missing <= set(re.findall(r"(?m) FUNC .* \d+ (\w+)$", output("readelf", "--dyn-syms", "--wide", fallback))):
        return
    if not shutil.which("patchelf"):
        print(f"warning: without patchelf, {library.name} needs this system's glibc", file=sys.stderr)
        return
    drop_unportable_versions(library)
    for symbol in missing:
        output("patchelf", "--clear-symbol-version", symbol, library)
    output("patchelf", "--add-needed", fallback.name, library)
