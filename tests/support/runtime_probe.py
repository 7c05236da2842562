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
    subprocess.run(["g++", "-xc++", "-", "-xnone", *options, "-o", program], input=PROGRAM, text=True, check=True)
    return program
