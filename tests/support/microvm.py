# SPDX-License-Identifier: Apache-2.0
"""Configures the microvm driver for tests: on an emulated QEMU, or with DROVER_MICROVM_BACKEND=firecracker on KVM."""
import os
import platform
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import guest
from drover import wait_for
from image_builder import busybox_image
from require import require, require_program

BACKEND = os.environ.get("DROVER_MICROVM_BACKEND", "qemu")
PROGRAM = "firecracker" if BACKEND == "firecracker" else "qemu-system-x86_64"
BOOT_SECONDS = 600


def kernel() -> str:
    require(platform.machine() == "x86_64", "the microvm driver needs x86-64")
    require_program(PROGRAM)
    try:
        return str(guest.Kernel().image)
    except guest.Missing as reason:
        require(False, f"needs {reason}")
        raise


def settings(*image_paths: str) -> str:
    """Returns the content of the plugin's config block."""
    paths = ", ".join(f'"{path}"' for path in image_paths)
    return (f'kernel = "{kernel()}"\nbackend = "{BACKEND}"\nboot_timeout = "{BOOT_SECONDS}s"\nimage_paths = [{paths}]\n'
            f'accelerator = "{"tcg" if BACKEND == "qemu" else "kvm"}"\n')


def plugin_block(config: str, name: str = "microvm") -> str:
    return f'plugin "{name}" {{\nconfig {{\n{config}}}\n}}\n'


def wait_healthy(agent: Any) -> None:
    wait_for("a healthy microvm driver", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "microvm"),
             BOOT_SECONDS, every=0.2)


def write_rootfs(path: Path) -> str:
    """Writes an ext4 file system with busybox, and returns its path."""
    with tempfile.TemporaryDirectory() as root:
        subprocess.run(["tar", "-x", "-C", root], input=busybox_image().layers[0], check=True)
        subprocess.run([require_program("mke2fs"), "-q", "-t", "ext4", "-d", root, str(path), "16M"], check=True,
                       stdout=subprocess.DEVNULL)
    path.chmod(0o644)
    return str(path)
