# SPDX-License-Identifier: Apache-2.0
"""Makes the Debian package of the build under test. It differs from a released one only in being uncompressed."""
import fcntl
import hashlib
import shutil
import subprocess
import tempfile
from pathlib import Path

from require import BUILD, SOURCE

INPUTS = {BUILD: ("bin/*", "lib/drover/plugins/*", "libexec/**/*", "CPackConfig.cmake", "cmake_install.cmake"),
          SOURCE: ("LICENSE", "README.md", "cmake/*", "docs/**/*", "examples/**/*", "tools/packaging/**/*")}


def package() -> Path:
    """Returns the package, which all tests share until one of its inputs changes."""
    files = sorted(path for root, patterns in INPUTS.items() for one in patterns for path in Path(root).glob(one))
    key = hashlib.sha256(repr([(path, path.stat().st_mtime_ns) for path in files]).encode()).hexdigest()[:16]
    directory = Path(BUILD, "host-package")
    result = directory / f"{key}.deb"
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not result.exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            with tempfile.TemporaryDirectory(dir=directory) as staging:
                subprocess.run(["cpack", "-B", staging, "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=none"], cwd=BUILD,
                               check=True)
                built, = Path(staging).glob("*.deb")
                built.rename(result)
    return result
