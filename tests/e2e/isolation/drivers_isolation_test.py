#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that drivers deny tasks access to Linux capabilities, the agent's files, runtime files, and host files behind
symbolic links.

Every "host" file is in the test's own directory. Wrappers around runc and qemu replace a path with a link after the
driver has checked it, as another task of the allocation could."""
import json
import os
import shutil
import unittest
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, missing
from drover import Agent, job, task, wait_for
from require import require, require_program

ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
SYSTEM = {path: path for path in ("/bin", "/lib", "/lib64", "/usr")}
MARK = "not-for-tasks"


def shell(script: str, driver: str = "exec", user: str = "", **config: Any) -> Any:
    return task(driver=driver, User=user, KillSignal="SIGKILL", Resources={"CPU": 1, "MemoryMB": 64},
                Config={"command": "/bin/sh", "args": ["-c", script + "; echo end"], **config})


def before(script: str) -> Any:
    """A prestart task that runs on the host, in the allocation's directory."""
    return task("before", command="/bin/sh", args=("-ec", "cd ..; " + script), Lifecycle={"Hook": "prestart"})


class DriverCase(unittest.TestCase):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        self.agent = Agent('client { options = { "user.denylist" = "" } }')
        self.addCleanup(self.agent.destroy)
        self.dir = Path(self.agent.dir)
        self.dir.chmod(0o755)
        self.jobs = 0

    def put(self, name: str, text: str = MARK + "\n", mode: int = 0o644) -> Path:
        path = self.dir / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path

    def start(self, driver: str = "exec", **config: Any) -> None:
        """Starts the agent from a configuration directory, with this plugin configuration."""
        keys = "".join(f"{key} = {json.dumps(value, separators=(', ', ' = '))}\n" for key, value in config.items())
        directory = self.put("conf/plugin.hcl", f'plugin "{driver}" {{\n config {{\n{keys} }}\n}}').parent
        shutil.move(self.agent.config, directory)
        self.agent.config = str(directory)
        self.agent.start()
        wait_for(f"{driver} is healthy", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], driver))

    def submit(self, *tasks: Any, status: str) -> str:
        self.jobs += 1
        self.agent.run_job(job(f"j{self.jobs}", list(tasks), kind="batch", **ONCE))
        return str(self.agent.wait_status(f"j{self.jobs}", status)[0]["ID"])

    def logged(self, alloc: str, last: str = "end\n") -> str:
        def complete() -> str:
            text = "".join(Path(path).read_text() for path in self.agent.log_files(alloc, "t"))
            return text if text.endswith(last) else ""
        return str(wait_for(f"output that ends with {last!r}", complete)).removesuffix(last)

    def output(self, *tasks: Any) -> str:
        return self.logged(self.submit(*tasks, status="complete"))

    def execute(self, alloc: str, *command: str) -> str:
        return str(self.agent.cli("alloc", "exec", "-i=false", "-t=false", alloc, *command).stdout)

    def purge(self) -> None:
        for number in range(self.jobs):
            self.agent.delete(f"/v1/job/j{number + 1}?purge=true")
        self.agent.wait_nothing_left()


class Privileges(DriverCase):
    def test_a_non_root_task_holds_only_the_capabilities_that_it_adds(self) -> None:
        self.start(chroot_env={**SYSTEM, str(self.put("host/key", mode=0o600)): "/key"})
        read = "cat /key || echo refused >/dev/stdout"
        self.assertEqual(self.output(shell(read)), "refused\n")
        self.assertEqual(self.output(shell(read, cap_add=["dac_override"])), MARK + "\n")
        self.assertEqual(self.output(shell(read, user="root")), MARK + "\n")
        alloc = self.submit(shell("exec sleep 3600"), status="running")
        for process in ("1", "self"):
            sets = self.execute(alloc, "grep", "-E", "Cap(Prm|Eff|Amb)", f"/proc/{process}/status")
            self.assertEqual(sets.split()[1::2], ["0000000000000400"] * 3)  # 0x400 is CAP_NET_BIND_SERVICE
        self.assertIn("Read-only", self.execute(alloc, "/bin/sh", "-c", "touch /alloc/logs/x 2>&1; true"))

    def test_the_agents_files_are_hidden_from_root_tasks(self) -> None:
        key = self.put("keys/agent.pem")
        self.put("keys/public", "public\n")
        self.put("conf/authority.pem")
        self.put("conf/tls.hcl", f'tls {{ key_file = "{key}" }}')
        (self.dir / "conf/linked.hcl").symlink_to(self.put("keys/gossip.hcl", f"# {MARK}\n"))
        self.start(chroot_env={**SYSTEM, str(self.dir): "/host", str(key): "/key"})
        script = "cat /key /host/keys/*; find /host/conf /host/data -mindepth 1"
        self.assertEqual(self.output(shell(script, user="root")), "public\n")

    def test_they_are_hidden_in_writable_roots_and_user_namespaces(self) -> None:
        key = self.put("etc/closed/agent.pem")
        key.parent.chmod(0o700)
        self.put("etc/public", "public\n")
        self.put("conf/tls.hcl", f'tls {{ key_file = "{key}" }}')
        self.start(chroot_env={**SYSTEM, str(self.dir / "etc"): "/etc", str(self.dir / "conf"): "/conf"},
                   userns_host_ids="100000-165535")
        script = "cat /etc/public /etc/closed/agent.pem; ls /conf"
        self.assertEqual(self.output(shell(script, user="root")), "public\n")
        self.assertEqual(self.output(shell(script, user="root", userns_mode="host", readonly_rootfs=False)), "public\n")


class RuntimeFiles(DriverCase):
    def test_nothing_in_the_allocation_is_written_or_trusted(self) -> None:
        self.start()
        for driver in ("exec", "raw_exec"):
            outside = self.put("host/file")
            alloc = self.submit(shell("echo up; exec sleep 3600", driver, "nobody") | {"Identity": {"Env": True}},
                                status="running")
            self.logged(alloc, "up\n")
            for name in ("config.json", "config.json.new", "words"):
                link = Path(self.agent.alloc_dir(alloc), "t", "private", name)
                link.unlink(missing_ok=True)
                link.symlink_to(outside)
            with self.subTest(driver=driver, step="exec"):
                self.assertEqual(self.execute(alloc, "/usr/bin/id", "-u"), "65534\n")
            with self.subTest(driver=driver, step="restart"):
                self.agent.cli("alloc", "restart", alloc)
                self.logged(alloc, "up\nup\n")
                self.assertEqual(outside.read_text(), MARK + "\n")
        self.purge()
        self.assertEqual(os.listdir(self.dir / "data/client/tasks/.memory"), [])


class ReplacedPaths(DriverCase):
    def wrapper(self, program: str, target: Path, *paths: str) -> str:
        """A script that replaces these paths of the allocation with links to `target`, then runs the program."""
        patterns = " ".join(f"{self.agent.data_dir}/alloc/*/{path}" for path in paths)
        return str(self.put("wrapper", f"""#!/bin/sh
for path in {patterns}; do
    [ -e $path ] && [ ! -L $path ] && mv $path $path.old && ln -s {target} $path
done
exec {require_program(program)} "$@"
""", 0o755))

    def result(self, *tasks: Any, replaced: str) -> str:
        directory = Path(self.agent.alloc_dir(self.submit(*tasks, status="complete")))
        self.assertTrue((directory / replaced).is_symlink())
        text = (directory / "alloc/result").read_text()
        self.purge()
        return text

    def test_exec_mounts_the_image_that_it_checked(self) -> None:
        self.start(runtime=self.wrapper("runc", self.put("host/file").parent, "t/local/data"))
        image = before("mkdir -p t/local/bin t/local/data; echo own >t/local/data/file; "
                       f"for name in sh cat; do cp {require_program('busybox')} t/local/bin/$name; done")
        reads = shell("cat /data/file >/alloc/result", image_dir="local")
        self.assertEqual(self.result(image, reads, replaced="t/local/data"), "own\n")

    def test_docker_mounts_the_sources_that_it_checked(self) -> None:
        require(not missing(), missing())
        # gpus=True configures a second runtime, "traced", whose binary is replaced by the wrapper below.
        daemon = Dockerd(gpus=True)
        self.addCleanup(daemon.destroy)
        shutil.copy(self.wrapper("runc", self.put("host/file").parent, "alloc/a", "alloc/b", "alloc/logs"),
                    os.path.join(daemon.toolkit, "traced-runc"))
        daemon.start()
        self.start("docker", endpoint="unix://" + daemon.socket, allow_runtimes=["traced"])
        files = before("mkdir alloc/a alloc/b; for file in a/file b/file c; do echo $file >alloc/$file; done")
        reads = shell("cat /a/file /b/file /c /alloc/logs/file >/alloc/result", "docker", image=IMAGE, runtime="traced",
                      network_mode="none", volumes=["../alloc/a:/a", "../alloc/c:/c", "local/new/dir:/new"],
                      mount=[{"type": "bind", "source": "../alloc/b", "target": "/b"}])
        self.assertEqual(self.result(files, reads, replaced="alloc/a"), "a/file\nb/file\nc\n")

    def test_qemu_boots_the_image_that_it_checked(self) -> None:
        for name in ("own", "host"):
            # An x86 boot sector that prints `name` on the serial port and halts.
            code = b"\xba\xf8\x03" + b"".join(b"\xb0%c\xee" % c for c in f"{name} end\n".encode()) + b"\xfa\xf4"
            (self.dir / name).write_bytes(code.ljust(510, b"\0") + b"\x55\xaa")
        emulator = self.wrapper("qemu-system-x86_64", self.dir / "host", "alloc/disk")
        self.start("qemu", emulators_allowlist=[emulator])
        machine = task(driver="qemu", Config={"image_path": "../alloc/disk", "emulator": emulator},
                       Resources={"CPU": 100, "MemoryMB": 128})
        alloc = self.submit(before(f"cp {self.dir}/own alloc/disk"), machine, status="running")
        self.assertEqual(self.logged(alloc), "own ")
        self.assertTrue(Path(self.agent.alloc_dir(alloc), "alloc/disk").is_symlink())
        self.purge()


if __name__ == "__main__":
    unittest.main(verbosity=2)
