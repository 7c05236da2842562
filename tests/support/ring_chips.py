# SPDX-License-Identifier: Apache-2.0
"""Simulated hardware for examples/plugins/ring_device.cpp."""
import shutil
from pathlib import Path

from drover import BUILD, Agent


def install_ring(agent: Agent, chips: int) -> Path:
    """Installs the plugin on an agent that has not started. Returns the directory of its chips."""
    directory = Path(agent.dir, "ring")
    for chip in range(chips):
        (directory / f"chip{chip}").mkdir(parents=True)
        (directory / f"chip{chip}/busy_percent").write_text("40\n")
        (directory / f"chip{chip}/memory_used_mb").write_text("512\n")
    plugins = Path(agent.data_dir, "plugins")
    plugins.mkdir(parents=True, exist_ok=True)
    shutil.copy(Path(BUILD, "lib/drover/test-plugins/drover-device-ring"), plugins)
    with open(agent.config, "a") as config:
        config.write(f'\nplugin "ring" {{\n  config {{\n    directory = "{directory}"\n  }}\n}}\n')
    return directory
