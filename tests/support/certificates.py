# SPDX-License-Identifier: Apache-2.0
"""Creates certificates for test agents with `drover tls`, as described in docs/operating/tls.md."""
import contextlib
import shutil
import subprocess
import tempfile
from typing import Any, Iterator

from drover import DROVER


def tls(folder: str, *args: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([DROVER, "tls", *args], cwd=folder, capture_output=True, text=True, timeout=60)


@contextlib.contextmanager
def certificates() -> Iterator[str]:
    """Yields a directory with a CA, a server certificate and a client certificate."""
    with tempfile.TemporaryDirectory(prefix="drover-test-") as folder:
        for args in (("ca", "create"), ("cert", "create", "-server"), ("cert", "create", "-client")):
            done = tls(folder, *args)
            assert done.returncode == 0, done.stderr
        yield folder


def configure(agent: Any, folder: str, role: str, more: str = "rpc = true") -> None:
    """Copies the role's certificate into the agent's directory, and replaces its `tls` block, adding `more`."""
    for ours, theirs in (("ca", "nomad-agent-ca.pem"), ("cert", f"global-{role}-nomad.pem"),
                         ("key", f"global-{role}-nomad-key.pem")):
        shutil.copy(f"{folder}/{theirs}", f"{agent.dir}/{ours}.pem")
    with open(agent.config) as file:
        text = file.read().split("\ntls {")[0]
    with open(agent.config, "w") as file:
        file.write(f'{text}\ntls {{\n  {more}\n  ca_file = "{agent.dir}/ca.pem"\n'
                   f'  cert_file = "{agent.dir}/cert.pem"\n  key_file = "{agent.dir}/key.pem"\n}}\n')
