# SPDX-License-Identifier: Apache-2.0
"""The entry point of the plugin, and of the monitor that it starts for each task."""
import sys
from pathlib import Path

import task_monitor


def main() -> None:
    if len(sys.argv) == 3 and sys.argv[1] == "monitor":
        task_monitor.run(Path(sys.argv[2]))
        return
    # Imported here, so that monitors do not load gRPC.
    from driver_service import NAME, VERSION, Driver
    from plugin_server import serve
    serve(NAME, VERSION, Driver())
