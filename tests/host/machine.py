# SPDX-License-Identifier: Apache-2.0
"""A Debian 13 machine with systemd and only cgroup v2, on a private network with the test and its other machines."""
import contextlib
import itertools
import os
import shlex
import socket
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Callable

from drover import wait_for
from host_image import BASE, Image
from hypervisors import qemu_command, uml_command, uml_works
from require import require, require_program

GATEWAY = "192.0.2.1"  # the test's own address, which is also the machines' name server
BRIDGE = "machines"
DEADLINE_SECONDS = 600  # only a failing test waits this long
_numbers = itertools.count(2)


def wait(what: str, condition: Callable[[], object]) -> Any:
    """Calls wait_for with a deadline and an interval that suit a slow machine."""
    return wait_for(what, condition, DEADLINE_SECONDS, every=0.5)


def _ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Machine:
    """`with Machine() as machine:` boots a fresh copy of the image, and prints its logs if the block fails.

    It runs under user-mode Linux where that works. Pass `qemu` for the features that only Debian's ordinary kernel has
    (see hypervisors.py), and with the directory of another system's image.
    """

    def __init__(self, image: Image | Path = BASE, qemu: bool = False) -> None:
        require(os.geteuid() == 0, "needs root")
        self._image = image if isinstance(image, Path) else image.directory
        require(self._image.exists(), f"the machine's image is not built (run tests/prepare.py {image.name})")
        self.qemu = qemu or not uml_works(self._image)
        number = next(_numbers)
        self.name, self.address = f"machine{number}", f"192.0.2.{number}"
        self.interface = "eth0" if self.qemu else "vec0"
        self._mac = f"52:54:00:00:00:{number:02x}"
        self._processes: list[subprocess.Popen[bytes]] = []  # the hypervisor, then the SSH connection

    def __enter__(self) -> "Machine":
        with contextlib.ExitStack() as cleanup:
            self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="drover-machine-")))
            subprocess.run(["cp", "--sparse=always", self._image / "disk", self.directory], check=True)
            if BRIDGE not in dict(socket.if_nameindex()).values():
                _ip(f"link add {BRIDGE} address 52:54:00:00:00:01 up type bridge",
                    f"address add {GATEWAY}/24 dev {BRIDGE}")
            _ip(f"tuntap add {self.name} mode tap", f"link set {self.name} master {BRIDGE} up")
            cleanup.callback(_ip, f"link delete {self.name}")
            cleanup.callback(self.cut_power)
            try:
                self.boot()
                if not self.qemu:
                    self.run("for t in iptables ip6tables; do update-alternatives --set $t /usr/sbin/$t-legacy; done\n"
                             "sync")
            except Exception:
                self.print_logs()
                raise
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, error: object, *_: object) -> None:
        with self._cleanup:
            if error:
                self.print_logs()

    def boot(self) -> None:
        """Starts the machine, and waits until it accepts commands. Other services may still be starting."""
        assert not self._processes, f"{self.name} is already running"
        print(f"{self.name}: booting under {'qemu' if self.qemu else 'user-mode Linux'}", flush=True)
        parameters = ["rw", "quiet", "net.ifnames=0", f"systemd.hostname={self.name}", f"nameserver={GATEWAY}",
                      f"ip={self.address}::{GATEWAY}:255.255.255.0::{self.interface}:off"]
        command = qemu_command if self.qemu else uml_command
        (self.directory / "console").write_text("")
        self._start(command(self._image, self.directory / "disk", self.name, self._mac, parameters))
        self._connect()

    def renumber(self) -> None:
        """Replaces the machine's address, as a new DHCP lease does."""
        old, self.address = self.address, f"192.0.2.{next(_numbers)}"
        self.run(f"""systemd-run --on-active=1 --timer-property=AccuracySec=1ms sh -c '
            ip address delete {old}/24 dev {self.interface}; ip address add {self.address}/24 dev {self.interface}
            ip route add default via {GATEWAY}'""")
        connection = self._processes.pop()
        connection.terminate()
        connection.wait()
        self._connect()

    def _connect(self) -> None:
        def running() -> bool:
            assert all(process.poll() is None for process in self._processes), f"{self.name} failed to boot"
            return True

        wait("the SSH server", lambda: running() and socket.create_connection((self.address, 22), 1)).close()
        self._start(self._ssh("-M", "-N", "-i", str(self._image / "key"), "-oBatchMode=yes", "-oIdentityAgent=none",
                              "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null",
                              "-oKexAlgorithms=curve25519-sha256",
                              "-oServerAliveInterval=100"))  # commands fail 5 minutes after a kernel panic
        wait("the SSH connection", lambda: running() and (self.directory / "ssh").exists())

    def shut_down(self, action: str = "poweroff") -> None:
        """Runs `systemctl ACTION`, and waits until the kernel stops."""
        self.attempt(f"systemctl {action}")  # the connection may close first
        wait(f"the {action}", lambda: "reboot: " in self.console())
        self.cut_power()

    def reboot(self) -> None:
        self.shut_down("reboot")
        self.boot()

    def cut_power(self) -> None:
        """Stops the machine at once. Whatever its kernel has not written to the disk is lost."""
        for process in self._processes:
            process.kill()
            process.wait()
        self._processes.clear()
        (self.directory / "ssh").unlink(missing_ok=True)
        # The processes of user-mode Linux exit after the one that was killed.
        wait_for("the release of the network device",
                 lambda: Path("/sys/class/net", self.name, "carrier").read_text() == "0\n")

    def command(self, script: str) -> list[str]:
        """Returns a command line that runs a Bash script as root in the machine, up to its first error."""
        return [*self._ssh("-oProxyCommand=false"), f"set -e\n{script}"]  # never opens a second connection

    def attempt(self, script: str, stdin: str = "",
                seconds: int = DEADLINE_SECONDS) -> subprocess.CompletedProcess[str]:
        """Runs a script that may fail."""
        return subprocess.run(self.command(script), input=stdin, capture_output=True, text=True, errors="replace",
                              timeout=seconds, check=False)

    def run(self, script: str, stdin: str = "") -> str:
        """Runs a script that must succeed, and returns its output without the final newline."""
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"exit code {done.returncode} from: {script}\n{done.stdout}{done.stderr}"
        return done.stdout.removesuffix("\n")

    def wait_until(self, script: str) -> str:
        """Repeats a script until it succeeds, and returns its output."""
        def succeed() -> list[str]:
            try:
                return [self.run(script)]
            except AssertionError as failure:
                raise OSError(failure) from None  # wait_for retries these, and reports the last

        return str(wait(self.name, succeed)[0])

    def write(self, path: str, text: str) -> None:
        self.run(f"install -D -m 644 /dev/stdin {shlex.quote(path)}", text)

    def copy(self, source: str | Path, target: str, *names: str) -> None:
        """Copies the named files and trees from the directory `source` to the machine's directory `target`."""
        target = shlex.quote(target)
        with subprocess.Popen(["tar", "-C", source, "-b", "512", "-c", *names], stdout=subprocess.PIPE) as archive:
            subprocess.run(self.command(f"mkdir -p {target}; tar -C {target} -b 512 --no-same-owner -x"),
                           stdin=archive.stdout, check=True)
        assert archive.returncode == 0, f"cannot read {names} in {source}"

    def forward_loopback(self, address: str) -> None:
        """Makes the test's "127.0.0.1:PORT" reachable at the same address in the machine, until it stops."""
        subprocess.run(self._ssh("-O", "forward", "-R", f"{address}:{address}"), check=True)

    def console(self) -> str:
        """Returns the console's output since the last boot."""
        return (self.directory / "console").read_text(errors="replace")

    def print_logs(self) -> None:
        print(f"--- console of {self.name} ---\n{self.console()[-4000:]}", flush=True)
        with contextlib.suppress(subprocess.TimeoutExpired):
            journal = self.attempt("journalctl --no-hostname --lines=150", seconds=60)
            print(f"--- journal of {self.name} ---\n{journal.stdout}{journal.stderr}", flush=True)

    def _ssh(self, *options: str) -> list[str]:
        return [require_program("ssh"), "-F/dev/null", "-oLogLevel=ERROR", "-S", str(self.directory / "ssh"), *options,
                f"root@{self.address}"]

    def _start(self, command: list[str]) -> None:
        with open(self.directory / "console", "ab") as console:
            self._processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=console, stderr=console))
