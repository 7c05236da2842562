# SPDX-License-Identifier: Apache-2.0
"""Finds the mirror from which tests bootstrap Debian systems: the one that this machine's apt uses."""
import subprocess

from require import require, require_program


def debian_mirror() -> str:
    mirrors = subprocess.check_output([require_program("apt-get"), "indextargets", "--format", "$(REPO_URI)",
                                       "Origin: Debian", "Label: Debian"], text=True).split()
    require(mirrors, "apt has no Debian mirror (run apt-get update)")
    return mirrors[0]
