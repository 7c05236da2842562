# SPDX-License-Identifier: Apache-2.0
"""What the Slurm and drover clusters have in common: a login host, two nodes, and users with shared homes."""
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Self

from network import BRIDGE_ADDRESS, Network, run
from require import require_isolation

USER, UID, ACCOUNT = "alice", 2001, "team"
# Each user's ID and account.
USERS = {USER: (UID, ACCOUNT), "bob": (2002, ACCOUNT), "carol": (2003, "other")}
FEATURES = {"node1": "fast,common", "node2": "large,common"}
CPUS, MEMORY_MB, GPUS = 16, 64000, 4  # of each node


class BatchCluster(contextlib.ExitStack):
    """Entering moves the calling thread into new mount, UTS and network namespaces, which reach only the nodes."""

    def __init__(self, software: Path | None = None) -> None:
        """`software` is a directory that jobs can read."""
        super().__init__()
        self.software = software

    def __enter__(self) -> Self:
        require_isolation()
        try:
            self.create_hosts()
            self.configure()
            self.overlay(self.root / "etc", "/etc")
            self.start()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def configure(self) -> None:
        """Adds files to etc/, before it is mounted."""

    def start(self) -> None:
        raise NotImplementedError

    def restart(self) -> None:
        """Restarts the daemons of the controller and the nodes, as an upgrade does."""
        raise NotImplementedError

    def create_hosts(self) -> None:
        os.umask(0o022)
        os.unshare(os.CLONE_NEWNS | os.CLONE_NEWUTS)
        run("mount", "--make-rprivate", "/")
        run("hostname", "login")
        self.nodes = dict(zip(FEATURES, Network(len(FEATURES)).hosts))
        for name, host in self.nodes.items():
            host.enter += ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name]
        self.root = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="batch-")))
        self.root.chmod(0o755)
        self.home = self.root / "home" / USER
        self.directory(".")
        self.software = self.software or self.write("software/empty", "").parent
        self.env = {"PATH": "/usr/bin:/bin", "TZ": "UTC"}
        self.user_env = {name: {"HOME": str(self.home.parent / name), "USER": name, "LOGNAME": name} for name in USERS}
        for name, (uid, _) in USERS.items():
            (self.home.parent / name).mkdir(exist_ok=True)
            os.chown(self.home.parent / name, uid, uid)
        self.write("etc/passwd", "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n" + "".join(
            f"{name}:x:{uid}:{uid}::{self.home.parent / name}:/bin/bash\n" for name, (uid, _) in USERS.items()))
        self.write("etc/group", "root:x:0:\ntty:x:5:\nnogroup:x:65534:\n" + "".join(
            f"{name}:x:{uid}:\n" for name, (uid, _) in USERS.items()))
        self.write("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")
        self.write("etc/resolv.conf", "nameserver 127.0.0.1\n")
        self.write("etc/hosts", f"127.0.0.1 localhost\n{BRIDGE_ADDRESS} login\n" + "".join(
            f"{host.address} {name}\n" for name, host in self.nodes.items()))

    def write(self, name: str, text: str, mode: int = 0o644) -> Path:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path

    def mount(self, *arguments: str) -> None:
        run("mount", *arguments)
        self.callback(run, "umount", "--lazy", arguments[-1])

    def overlay(self, source: Path, target: str) -> None:
        self.mount("-t", "overlay", "-o", f"lowerdir={source}:{target}", "overlay", target)

    def directory(self, name: str) -> Path:
        """Creates a directory in the user's home."""
        path = self.home / name
        path.mkdir(parents=True)
        os.chown(path, UID, UID)
        return path

    def shell(self, script: str, directory: Path | None = None, timeout: float = 300,
              user: str = USER) -> tuple[int, str]:
        """Runs a Bash script on the login host, and returns its exit code and its output."""
        uid, env = USERS[user][0], self.env | self.user_env[user]
        with tempfile.TemporaryFile("a+", errors="replace") as output:
            process = subprocess.Popen(["bash", "-c", script], cwd=directory or env["HOME"], env=env, user=uid,
                                       group=uid, extra_groups=[], stdin=subprocess.DEVNULL, stdout=output,
                                       stderr=output, start_new_session=True)
            try:
                process.wait(timeout)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                output.write(f"timed out after {timeout} s\n")
            output.seek(0)
            return process.wait(), output.read()

    def output(self, script: str, directory: Path | None = None, timeout: float = 300) -> str:
        """Like shell(), for a script that must succeed."""
        code, text = self.shell(script, directory, timeout)
        assert code == 0, f"{script} exited with {code}:\n{text}"
        return text
