# SPDX-License-Identifier: Apache-2.0
"""A docker daemon for tests: everything of it in one directory, no bridge and no iptables on this machine, and
nothing left of it afterwards. As a program it starts one, prints its socket (or why there is none) and ends it when
its stdin is closed.
"""
import contextlib
import http.client
import io
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import urllib.parse

IMAGE = "drover-test:busybox"


def missing():
    """Why no daemon can run here; None when it can."""
    if os.geteuid() != 0:
        return "needs root"
    for program in ("dockerd", "containerd", "runc"):
        if not shutil.which(program):
            return f"needs {program} (Debian: docker.io)"
    if not os.path.exists("/bin/busybox"):
        return "needs /bin/busybox (Debian: busybox-static)"
    return None


def busybox_root(more=None):
    """A root file system as a tar archive. `more`: bytes of further files, by name."""
    applets = subprocess.run(["/bin/busybox", "--list"], capture_output=True, text=True, check=True).stdout.split()
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        tar.add("/bin/busybox", "bin/busybox")
        for applet in applets:
            if applet != "busybox":
                link = tarfile.TarInfo("bin/" + applet)
                link.type = tarfile.SYMTYPE
                link.linkname = "busybox"
                tar.addfile(link)
        files = {"etc/passwd": b"root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
                 "etc/group": b"root:x:0:\nnogroup:x:65534:\n", **(more or {})}
        for name, text in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(text)
            tar.addfile(info, io.BytesIO(text))
        tmp = tarfile.TarInfo("tmp")
        tmp.type = tarfile.DIRTYPE
        tmp.mode = 0o1777
        tar.addfile(tmp)
    return out.getvalue()


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("docker", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Dockerd:
    def __init__(self, live_restore=False, data_root_mb=None, bridge=None, gpus=False):
        """`bridge`: an address with a prefix. The daemon then makes its own bridge and rules: only for a network namespace
        of the test's own. `gpus`: with programs in the places of those that NVIDIA's toolkit installs: given_gpus()."""
        self.dir = tempfile.mkdtemp(prefix="drover-dockerd-")
        self.socket = os.path.join(self.dir, "docker.sock")
        self.live_restore = live_restore
        self.bridge = bridge
        self.data_root = os.path.join(self.dir, "data")
        self.cgroup = "drover-dockerd-" + os.path.basename(self.dir)[-8:]
        os.mkdir(self.data_root)
        if data_root_mb:
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={data_root_mb}m", "tmpfs", self.data_root], check=True)
        self.process = None
        self.enter = []  # a command prefix that runs the daemon in other namespaces
        self.toolkit = os.path.join(self.dir, "toolkit") if gpus else None
        if gpus:
            self.install_toolkit()

    def install_toolkit(self):
        """The daemon calls the hook for containers with a device request; the runtime is one that jobs can name."""
        os.mkdir(self.toolkit)
        for name, script in (
                ("nvidia-container-runtime-hook",
                 f"""bundle=$(sed 's/.*"bundle":"\\([^"]*\\)".*/\\1/')
grep -o 'NVIDIA_VISIBLE_DEVICES=[^"]*' $bundle/config.json | tail -1 >>{self.toolkit}/given"""),
                ("traced-runc", f'echo "$@" >>{self.toolkit}/traced; exec runc "$@"')):
            with open(os.path.join(self.toolkit, name), "w") as f:
                f.write(f"#!/bin/sh\n{script}\n")
            os.chmod(f.name, 0o755)

    def given_gpus(self):
        """Of each container that was given GPUs, which."""
        with open(os.path.join(self.toolkit, "given")) as f:
            return [line.strip().split("=")[1] for line in f]

    def start(self, image=True):
        log = open(os.path.join(self.dir, "log"), "ab")
        command = ["dockerd", "--data-root", self.data_root, "--exec-root", os.path.join(self.dir, "exec"),
                   "--host", "unix://" + self.socket, "--pidfile", os.path.join(self.dir, "pid"),
                   "--cgroup-parent", "/" + self.cgroup]
        command += ["--bip", self.bridge] if self.bridge else ["--bridge=none", "--iptables=false", "--ip-masq=false"]
        if self.live_restore:
            command.append("--live-restore")
        env = dict(os.environ, TMPDIR=self.dir)  # dockerd makes a slow containerd dump its stacks there
        if self.toolkit:
            env["PATH"] = self.toolkit + ":" + env["PATH"]
            command.append(f"--add-runtime=traced={self.toolkit}/traced-runc")
        self.process = subprocess.Popen(self.enter + command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, env=env,
                                        start_new_session=True)
        log.close()
        end = time.monotonic() + 60
        while True:
            try:
                if self.api("GET", "/_ping") == b"OK":
                    break
            except (OSError, http.client.HTTPException):
                pass
            if self.process.poll() is not None or time.monotonic() > end:
                raise RuntimeError("dockerd does not start:\n" + self.log()[-2000:])
            time.sleep(0.02)
        if image:
            self.import_image(IMAGE)
        return self

    def import_image(self, name):
        repository, tag = name.rsplit(":", 1)
        self.api("POST", f"/images/create?fromSrc=-&repo={urllib.parse.quote(repository, '')}&tag={tag}",
                 busybox_root(), {"Content-Type": "application/x-tar"})

    def log(self):
        with open(os.path.join(self.dir, "log"), errors="replace") as f:
            return f.read()

    def api(self, method, path, body=None, headers=None, timeout=60):
        """The answer: JSON when it is, else bytes. RuntimeError for an HTTP error."""
        connection = UnixConnection(self.socket, timeout)
        try:
            headers = dict(headers or {})
            if isinstance(body, (dict, list)):
                body = json.dumps(body).encode()
                headers["Content-Type"] = "application/json"
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            text = answer.read()
        finally:
            connection.close()
        if answer.status >= 400:
            raise RuntimeError(f"{method} {path}: {answer.status} {text!r}")
        try:
            return json.loads(text)
        except ValueError:
            return text

    def containers(self):
        return self.api("GET", "/containers/json?all=1")

    def images(self):
        return sorted(tag for image in self.api("GET", "/images/json") for tag in image["RepoTags"] or [])

    def volumes(self):
        return self.api("GET", "/volumes")["Volumes"] or []

    def stop(self, sig=signal.SIGTERM):
        if self.process and self.process.poll() is None:
            self.process.send_signal(sig)
            self.process.wait(60)

    def kill9(self):
        self.stop(signal.SIGKILL)
        # The daemon's own containerd goes with it, as a service manager would have it.
        for pid in self.processes():
            if "containerd-shim" not in self.command_line(pid) and "containerd" in self.command_line(pid):
                with contextlib.suppress(ProcessLookupError):  # it may go by itself
                    os.kill(pid, signal.SIGKILL)
        for name in ("pid", "exec/containerd/containerd.pid"):
            if os.path.exists(os.path.join(self.dir, name)):
                os.unlink(os.path.join(self.dir, name))

    @staticmethod
    def command_line(pid):
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as f:
                return f.read().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            return ""

    def processes(self):
        mine = [int(name) for name in os.listdir("/proc") if name.isdigit() and int(name) != os.getpid()]
        found = {pid for pid in mine if self.dir in self.command_line(pid)}
        for root, _, files in os.walk("/sys/fs/cgroup"):
            if f"/{self.cgroup}" in root + "/" and "cgroup.procs" in files:
                with contextlib.suppress(OSError), open(os.path.join(root, "cgroup.procs")) as f:
                    found.update(int(line) for line in f)
        return sorted(found)

    def remove_containers(self):
        with contextlib.suppress(OSError, RuntimeError, http.client.HTTPException):
            for container in self.containers():
                self.api("DELETE", f"/containers/{container['Id']}?force=1&v=1")

    def destroy(self):
        self.remove_containers()
        self.stop()
        end = time.monotonic() + 10
        while self.processes() and time.monotonic() < end:
            for pid in self.processes():
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
            time.sleep(0.05)
        with open("/proc/self/mountinfo") as f:
            mounts = [line.split()[4] for line in f if self.dir in line]
        for path in sorted(mounts, reverse=True):
            subprocess.run(["umount", "-l", path], check=False)
        for root, _, _ in os.walk("/sys/fs/cgroup", topdown=False):
            if f"/{self.cgroup}" in root + "/":
                try:
                    os.rmdir(root)
                except OSError:
                    pass
        shutil.rmtree(self.dir, ignore_errors=True)

    def __enter__(self):
        return self.start()

    def __exit__(self, *exc):
        if exc[0] is not None:
            print(f"--- dockerd's log ---\n{self.log()[-3000:]}")
        self.destroy()


def give_up(*ends):
    """Whoever waits for one of these sockets finds its end."""
    for end in ends:
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


class Relay:
    """Passes connections on to another place; what goes through is in the hands of pump()."""

    def __init__(self, listener):
        self.listener = listener
        threading.Thread(target=self.accept, daemon=True).start()

    def connect(self):
        raise NotImplementedError

    def opened(self):
        """What pump() is given for the way there of a new connection; the way back is given None."""
        return True

    def pump(self, source, target, there):
        raise NotImplementedError

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(client, self.opened()), daemon=True).start()

    def serve(self, client, there):
        with client:
            try:
                server = self.connect()
            except OSError:
                return
            with server:
                back = threading.Thread(target=self.copy, args=(server, client, None), daemon=True)
                back.start()
                self.copy(client, server, there)
                back.join()

    def copy(self, source, target, there):
        try:
            self.pump(source, target, there)
            target.shutdown(socket.SHUT_WR)
        except OSError:
            give_up(source, target)

    def close(self):
        self.listener.close()


class Proxy(Relay):
    """A socket before the daemon's that keeps what it is asked, and swallows requests whose first line has `hold` in it."""

    def __init__(self, daemon):
        self.target = daemon.socket
        self.socket = os.path.join(daemon.dir, "proxy.sock")
        self.requests = []  # bytes, one for each connection
        self.hold = None
        self.held = threading.Event()
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(self.socket)
        listener.listen(64)
        super().__init__(listener)

    def connect(self):
        server = socket.socket(socket.AF_UNIX)
        try:
            server.connect(self.target)
        except OSError:
            server.close()
            raise
        return server

    def opened(self):
        self.requests.append(b"")
        return len(self.requests) - 1

    def pump(self, source, target, there):
        while data := source.recv(65536):
            if there is not None:
                self.requests[there] += data
                if self.hold and self.hold in self.requests[there].split(b"\r\n")[0]:
                    self.held.set()
                    continue
            target.sendall(data)

    def bodies(self, path):
        """The JSON bodies of the requests to this path."""
        asked = [r.split(b"\r\n\r\n", 1) for r in self.requests if path in r.split(b"\r\n")[0]]
        return [json.loads(body) for _, body in asked]


def main():
    reason = missing()
    if reason:
        print(reason, flush=True)
        return
    daemon = Dockerd()
    try:
        daemon.start()
        print(daemon.socket, flush=True)
        sys.stdin.read()
    except RuntimeError as error:
        print(str(error).replace("\n", " "), flush=True)
    finally:
        daemon.destroy()


if __name__ == "__main__":
    main()
