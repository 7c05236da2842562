# SPDX-License-Identifier: Apache-2.0
"""Runs tests/e2e/interop/host, which drives plugins through go-plugin as Nomad does."""
import os
import subprocess
import tempfile

from drover import wait_for
from require import require_prepared


def _remove_cgroups(name: str) -> bool:
    for path, _, _ in os.walk("/sys/fs/cgroup", topdown=False):
        if name in path.split("/"):
            os.rmdir(path)
    return True


def run_go_host(env: dict[str, str]) -> str:
    """Runs the Go plugin host and returns its output. Then removes its cgroup, and the sockets of plugins it killed."""
    command = [require_prepared("interop/bin/host.test"), "-test.v", "-test.timeout=120s"]
    with tempfile.TemporaryDirectory(prefix="drover-host-") as directory:
        os.chmod(directory, 0o755)
        cgroup = os.path.basename(directory)
        done = subprocess.run(command, capture_output=True, text=True, check=False,
                              env=dict(os.environ, TMPDIR=directory, DROVER_CGROUP_PARENT=cgroup, **env))
        assert done.returncode == 0, done.stdout + done.stderr
        wait_for("the plugins' cgroups are removed", lambda: _remove_cgroups(cgroup))
    return done.stdout
