# SPDX-License-Identifier: Apache-2.0
"""A real etcd for tests of the etcd log engine."""
import json
import os
import shutil
import signal
import subprocess
import tempfile

from ports import free_ports


class Etcd:
    """A local etcd cluster with the given number of members."""

    def __init__(self, members: int = 1, quota_mb: int = 0) -> None:
        self.quota_mb = quota_mb  # 0: etcd's default
        self.dir = tempfile.mkdtemp(prefix="drover-etcd-")
        ports = [f"http://127.0.0.1:{port}" for port in free_ports(2 * members)]
        self.endpoints, self.peers = ports[:members], ports[members:]
        self.processes: dict[int, "subprocess.Popen[bytes]"] = {}

    def start(self, member: int = 0) -> None:
        endpoint, peer = self.endpoints[member], self.peers[member]
        everybody = ",".join(f"m{number}={url}" for number, url in enumerate(self.peers))
        with open(f"{self.dir}/log", "ab") as log:
            self.processes[member] = subprocess.Popen(
                ["etcd", f"--name=m{member}", f"--data-dir={self.dir}/data{member}", f"--listen-client-urls={endpoint}",
                 f"--advertise-client-urls={endpoint}", f"--listen-peer-urls={peer}",
                 f"--initial-advertise-peer-urls={peer}", f"--initial-cluster={everybody}",
                 f"--quota-backend-bytes={self.quota_mb << 20}"],
                stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def kill9(self, member: int = 0) -> None:
        process = self.processes.pop(member)
        process.send_signal(signal.SIGKILL)
        process.wait()

    def log_block(self) -> str:
        """Returns a `log` block that selects this etcd, for use inside an agent's `server` block."""
        return f'  log {{\n    engine = "etcd"\n    endpoints = {json.dumps(self.endpoints)}\n  }}\n'

    def control(self, *args: str, stdin: str = "") -> str:
        """Runs etcdctl and returns its output."""
        done = subprocess.run(["etcdctl", f"--endpoints={self.endpoints[0]}", "--command-timeout=120s", *args],
                              env=dict(os.environ, ETCDCTL_API="3"), capture_output=True, errors="replace", input=stdin)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def restore(self, backup: str) -> None:
        """Restarts a single member from a file of `etcdctl snapshot save`."""
        self.kill9()
        shutil.rmtree(f"{self.dir}/data0")
        self.control("snapshot", "restore", backup, f"--data-dir={self.dir}/data0", "--name=m0",
                     f"--initial-cluster=m0={self.peers[0]}", f"--initial-advertise-peer-urls={self.peers[0]}")
        self.start()

    def __enter__(self) -> "Etcd":
        for member in range(len(self.endpoints)):
            self.start(member)
        return self

    def __exit__(self, *_: object) -> None:
        for member in list(self.processes):
            self.kill9(member)
        shutil.rmtree(self.dir)
