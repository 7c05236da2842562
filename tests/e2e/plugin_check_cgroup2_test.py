# SPDX-License-Identifier: Apache-2.0
"""Runs the cgroup rules of `drover plugin check` against the faulty driver, in a guest with cgroup v2."""
import os
import tempfile
import unittest

import guest
from cgroup2_test import image
from require import require

DRIVER = "lib/drover/test-plugins/drover-driver-faulty"


class CgroupV2(unittest.TestCase):
    def test_faulty_driver(self) -> None:
        cases = os.environ.get("GTEST_FILTER", "Cgroups/*")
        lines: list[str] = []
        try:
            kernel = guest.Kernel()
            files = image(kernel, {"tests/conformance/plugin_suite_test": f"--gtest_filter={cases}"})
            files.add_program(f"/drover/{DRIVER}", os.path.join(guest.BUILD, DRIVER), strip=True)
            with tempfile.TemporaryDirectory(prefix="drover-guest-") as folder:
                path = os.path.join(folder, "initramfs")
                files.write(path, guest.ON_A_MOUNTED_ROOT + "/bin/sh /run-tests")
                boot = guest.boot(kernel, path, on_line=lines.append, memory_mb=1024, timeout=1740)
        except guest.Missing as missing:
            require(False, f"needs {missing}")
        output = "\n".join(lines)
        self.assertEqual(boot.status, 0, output)
        self.assertIn("OK ] Cgroups/", output)


if __name__ == "__main__":
    unittest.main(verbosity=2)
