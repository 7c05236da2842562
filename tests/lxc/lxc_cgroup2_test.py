# SPDX-License-Identifier: Apache-2.0
"""Runs `plugin check` on the example LXC driver in a qemu guest that has only cgroup v2."""
import glob
import tempfile
import unittest
from pathlib import Path

import guest
from drover import DROVER
from lxc_example import EXAMPLE, PLUGIN, assert_conforms, build_example
from require import require_program

SCRIPT = b"""
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
mount -t devpts devpts /dev/pts
mount -t tmpfs tmp /tmp
drover plugin check -config /check.hcl /bin/drover-driver-lxc | cat
echo "cgroups left: $(find /sys/fs/cgroup -mindepth 1 -type d)"
"""


class CgroupV2(unittest.TestCase):
    def test_passes_every_check(self) -> None:
        require_program(guest.QEMU)
        kernel = guest.Kernel()
        work = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="drover-lxc-")))
        build_example(work)
        files = guest.Initramfs(kernel)
        files.add_modules("overlay")
        for program in (DROVER, str(work / PLUGIN), *map(require_program, ("lxc-attach", "lxc-info", "lxc-start"))):
            files.add_program(f"/bin/{Path(program).name}", program, strip=True)
        for mount_point in glob.glob("/usr/lib/*/lxc/rootfs"):
            files.add_folder(mount_point)
        files.add_tree("/srv/lxc-images", str(work / "images"))
        files.add("/check.hcl", str(EXAMPLE / "check.hcl"))
        files.add("/check", SCRIPT)
        files.write(work / "initramfs", guest.ON_A_MOUNTED_ROOT + "/bin/sh /check")
        boot = guest.boot(kernel, work / "initramfs", on_line=print, timeout=1500)
        assert_conforms("\n".join(boot.lines))
        self.assertIn("cgroups left: ", boot.lines)


if __name__ == "__main__":
    unittest.main()
