# SPDX-License-Identifier: Apache-2.0
"""Checks that the programs are linked as the packages require. tests/long/distributions.py tests the packages."""
import unittest
from pathlib import Path

from linkage import dynamic_entries, libraries_beyond_glibc
from require import BUILD

PLUGINS = list(Path(BUILD, "lib/drover/plugins").iterdir())
DROVER = Path(BUILD, "bin/drover")
PROGRAMS = [DROVER, Path(BUILD, "libexec/drover/drover-confined"), *PLUGINS]
REPLACEABLE = {"libcares", "libcrypto", "libssl", "libz"}
BUNDLED = REPLACEABLE | {
    "libarchive", "libatomic", "libcgroup", "libcjose", "libcrypt", "libgcc_s", "libhwloc", "libisal", "libjemalloc",
    "libsqlite3", "libstdc++", "libmnl", "libsnappy", "libxml2", "libyaml-0"}


class Linkage(unittest.TestCase):
    def test_no_library_is_added_to_the_packages_by_accident(self) -> None:
        for program in PROGRAMS:
            self.assertLessEqual(libraries_beyond_glibc(program), BUNDLED, program)

    def test_network_libraries_are_shared(self) -> None:
        for program in (DROVER, *PLUGINS):
            self.assertLessEqual(REPLACEABLE, libraries_beyond_glibc(program), program)

    def test_only_the_installation_is_searched_for_bundled_libraries(self) -> None:
        for program in PROGRAMS:
            searched = [Path(path.replace("$ORIGIN", str(program.parent))).resolve()
                        for path in dynamic_entries(program, "RPATH|RUNPATH")]
            self.assertEqual(searched, [Path(BUILD, "lib/drover").resolve()], program)


if __name__ == "__main__":
    unittest.main(verbosity=2)
