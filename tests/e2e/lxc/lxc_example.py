# SPDX-License-Identifier: Apache-2.0
"""Builds the example LXC driver and its image, as the tutorial does."""
import os
import re
import shutil
import subprocess
from pathlib import Path

from require import BUILD, SOURCE, require, require_program

EXAMPLE = Path(SOURCE, "examples/plugins/lxc")
PLUGIN = "plugins/drover-driver-lxc"


def build_example(directory: Path) -> None:
    """Creates PLUGIN, images/busybox and check.hcl. DROVER_LXC_PLUGIN can name a driver that is already built."""
    require(os.geteuid() == 0, "needs root")
    require_program("lxc-start")
    require_program("busybox")
    built = os.environ.get("DROVER_LXC_PLUGIN")
    if not built:
        sdk, out = f"{directory}/sdk", f"{directory}/out"
        for args in (["--install", BUILD, "--prefix", sdk, "--component", "plugin-sdk"],
                     ["-S", str(EXAMPLE), "-B", out, f"-DCMAKE_PREFIX_PATH={sdk}",
                      "-DCMAKE_CXX_FLAGS=-Wall -Wextra -Werror"],
                     ["--build", out]):
            subprocess.run(["cmake", *args], check=True)
        built = f"{out}/drover-driver-lxc"
    (directory / PLUGIN).parent.mkdir()
    shutil.copy(built, directory / PLUGIN)
    subprocess.run([EXAMPLE.parent / "make-image", directory / "images/busybox"], check=True)
    config = (EXAMPLE / "check.hcl").read_text()
    (directory / "check.hcl").write_text(config.replace("/srv/images", f"{directory}/images"))


def assert_conforms(report: str) -> None:
    """Asserts that `plugin check` passed, and skipped only features that the driver does not declare."""
    assert " passed, 0 failed" in report, report
    for reason in re.findall(r"^skip .*", report, re.M):
        assert re.search("runtime/(dynamic-user|create-network)|isolation/|outside/|needs two CPUs", reason), report
