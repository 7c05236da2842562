# SPDX-License-Identifier: Apache-2.0
"""Lets a test compile a plugin with the compiler and the C++ library that built drover."""
import re
from pathlib import Path

from require import BUILD


def cmake_cache(name: str) -> str:
    match = re.search(rf"(?m)^{name}:\w+=(.*)$", Path(BUILD, "CMakeCache.txt").read_text())
    assert match, f"{name} is not in the CMake cache of {BUILD}"
    return match[1]


def compiler_options() -> list[str]:
    """Returns the options that give them to another CMake project."""
    return [f"-D{name}={cmake_cache(name)}" for name in ("CMAKE_CXX_COMPILER", "CMAKE_CXX_FLAGS")]
