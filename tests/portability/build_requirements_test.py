# SPDX-License-Identifier: Apache-2.0
"""Tests which packages tools/setup asks for, and how CMake reports unsupported versions."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from require import SOURCE, require


class BuildRequirements(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def setup(self) -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "PATH": f"{self.dir}:{os.environ['PATH']}", "DPKG_ADMINDIR": str(self.dir)}
        return subprocess.run([Path(SOURCE, "tools/setup")], env=environment, capture_output=True, text=True,
                              check=False)

    def requested_packages(self, installed: dict[str, str], simulation: str = "") -> str:
        """Runs tools/setup with a private package database, and an apt-get that only records its arguments."""
        require(os.geteuid() == 0, "needs root, since sudo would run the real apt-get")
        (self.dir / "status").write_text("".join(
            f"Package: {name}\nStatus: install ok installed\nArchitecture: all\nVersion: {version}\n\n"
            for name, version in installed.items()))
        (self.dir / "apt-get").write_text(f"""#!/bin/sh
case $* in *--simulate*chromium*) echo '{simulation}' ;; *) echo "$@" >{self.dir}/arguments ;; esac
""")
        (self.dir / "apt-get").chmod(0o755)
        self.setup().check_returncode()
        return (self.dir / "arguments").read_text()

    def check_versions(self, boost: str, clang: str = "22.1.8") -> tuple[int, str]:
        (self.dir / "version.hpp").write_text(f'#define BOOST_LIB_VERSION "{boost}"\n')
        done = subprocess.run(
            ["cmake", f"-DDROVER_BOOST_VERSION_HEADER={self.dir}/version.hpp", "-DPKG_CONFIG_EXECUTABLE=pkg-config",
             "-DCMAKE_CXX_COMPILER_ID=Clang", f"-DCMAKE_CXX_COMPILER_VERSION={clang}",
             "-P", Path(SOURCE, "cmake/DroverVersions.cmake")], capture_output=True, text=True, check=False)
        return done.returncode, " ".join(done.stderr.split())

    def test_the_product_needs_no_test_packages(self) -> None:
        requested = self.requested_packages({})
        self.assertIn("ninja-build", requested)
        self.assertNotRegex(requested, "docker|golang|jdk|qemu|chromium")

    def test_headers_that_the_test_packages_would_upgrade_are_upgraded_first(self) -> None:
        requested = self.requested_packages({}, simulation="""
Inst libc6-dev [2.36-9] (2.36-9+deb12u1 Debian:12/stable [amd64]) []
Inst locales [2.36-9] (2.36-9+deb12u1 Debian:12/stable [all])
Inst llvm-22-dev (1:22.1.8-1 Debian:12/stable [amd64])""")
        self.assertIn(", libc6-dev (>= 2.36-9+deb12u1)", requested)
        self.assertNotRegex(requested, "locales|llvm-22-dev")

    def test_any_installed_compiler_that_is_new_enough_is_used(self) -> None:
        self.assertIn("clang-22", self.requested_packages({"clang": "1:14.0-55"}))
        self.assertNotIn("clang", self.requested_packages({"clang": "1:23.0-59"}))
        self.assertNotIn("clang", self.requested_packages({"clang": "1:14.0-55", "clang-22": "1:22.1.8-1"}))

    def test_an_old_tool_on_path_is_named_before_anything_is_installed(self) -> None:
        for program, script in (("cmake", "echo cmake version 3.25.1"), ("apt-get", "exit 1")):
            (self.dir / program).write_text(f"#!/bin/sh\n{script}\n")
            (self.dir / program).chmod(0o755)
        done = self.setup()
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"\Asetup: found cmake 3.25.1, expected 4.4 or later .*\n\Z")

    def test_old_versions_fail_and_untested_versions_warn(self) -> None:
        for (code, output), expected_code, message in (
                (self.check_versions("1_75"), 1, "found Boost 1.75, expected 1.81 or later"),
                (self.check_versions("1_81", clang="14.0.6"), 1, "found Clang 14.0.6, expected 22 or later"),
                (self.check_versions("1_99"), 0, "found Boost 1.99, but the latest tested version is")):
            self.assertEqual(code, expected_code, output)
            self.assertIn(message, output)


if __name__ == "__main__":
    unittest.main()
