# SPDX-License-Identifier: Apache-2.0
"""Checks that the programs are linked as the packages require. tests/long/distributions.py tests the packages."""
import unittest
from pathlib import Path

from linkage import dynamic_entries, libraries_beyond_glibc
from require import BUILD

PLUGINS = list(Path(BUILD, "lib/drover/plugins").iterdir())
DROVER = Path(BUILD, "bin/drover")
PROGRAMS = [DROVER, Path(BUILD, "libexec/drover/drover-confined"), *PLUGINS]
SECURITY_UPDATED = {"libcares", "libcrypto", "libssl", "libz"}
SAME_SONAME_ON_DEBIAN_12_AND_13 = SECURITY_UPDATED | {
    "libarchive", "libatomic", "libcjose", "libcrypt", "libgcc_s", "libhwloc", "libisal", "libjemalloc", "libsqlite3",
    "libstdc++", "libmnl", "libsnappy", "libxml2", "libyaml-0"}


class Linkage(unittest.TestCase):
    def test_every_library_is_portable_or_bundled(self) -> None:
        for program in PROGRAMS:
            self.assertLessEqual(libraries_beyond_glibc(program) - SAME_SONAME_ON_DEBIAN_12_AND_13, {"libcgroup"},
                                 program)

    def test_network_libraries_come_from_the_system(self) -> None:
        for program in (DROVER, *PLUGINS):
            self.assertLessEqual(SECURITY_UPDATED, libraries_beyond_glibc(program), program)

    def test_only_the_installation_is_searched_for_bundled_libraries(self) -> None:
        for program in PROGRAMS:
            searched = [Path(path.replace("$ORIGIN", str(program.parent))).resolve()
                        for path in dynamic_entries(program, "RPATH|RUNPATH")]
            self.assertEqual(searched, [Path(BUILD, "lib/drover").resolve()], program)


if __name__ == "__main__":
    unittest.main(verbosity=2)
