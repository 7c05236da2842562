# SPDX-License-Identifier: Apache-2.0
"""A program that makes the C++ runtime call arc4random and _dl_find_object, and exits with 0 if both work."""
import subprocess
from pathlib import Path

PROGRAM = """#include <random>
int main() {
    std::random_device random("arc4random");
    try {
        throw random();
    } catch (unsigned first) {
        return first == random() && first == random() ? 1 : 0;
    }
}
"""


def build_runtime_probe(directory: Path, *options: str) -> Path:
    program = directory / "program"
    # A C++ runtime calls them only if it was built for a recent glibc, as the distribution's is.
    subprocess.run(["/usr/bin/g++", "-xc++", "-", "-xnone", *options, "-o", program], input=PROGRAM, text=True,
                   check=True)
    return program
