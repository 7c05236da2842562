# SPDX-License-Identifier: Apache-2.0
"""drover supervises tasks that a real Nomad started, through the loss of any process around them."""
import glob
import os
import re
import shutil
import signal
import socket
import subprocess
import unittest
import uuid
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, missing
from drover import BUILD, job, stat_fields, task, wait_for
from moving_node import BRIDGE, MovingNode
from nomad_cluster import NomadCluster
from require import require, require_program
from scenario import NO_CONSUL

DRIVERS = ("raw_exec", "exec", "docker", "script")
SCRIPT_STATE = "/var/lib/drover-plugins/script"
SCRIPT_PLUGIN = 'plugin "drover-driver-script" {}'
RESTART = {"Attempts": 5, "Delay": 10**7, "Interval": 10**12, "Mode": "fail"}
# Runs each line that is written to the FIFO local/commands. Its child must not outlive it.
# An empty line announces each command, because a `read` that times out drops the part of a line that it has read.
SHELL = ("cd $NOMAD_TASK_DIR; trap 'exit 3' INT TERM; trap 'echo hup' HUP; /bin/busybox sleep 3600 & "
         "[ -p commands ] || /bin/busybox mkfifo commands; exec 3<>commands; echo started >> starts; "
         'while :; do read -t 1 empty <&3 && read line <&3 && eval "$line"; done')
IDENTITY = ("/bin/busybox grep -E '^(Uid|Gid|Groups|Cap|NoNewPrivs)' /proc/self/status; /bin/busybox ls /; "
            "/bin/busybox grep -v ^0: /proc/self/cgroup; echo $NOMAD_ALLOC_ID; "
            "for n in ipc mnt net pid; do /bin/busybox readlink /proc/self/ns/$n; done")
JAVA_LISTENER = """class Listen {
    public static void main(String[] args) throws Exception {
        for (var server = new java.net.ServerSocket(1099); ; ) server.accept().close();
    }
}"""


def shell_job(driver: str, case: str, user: str = "", **group: Any) -> Any:
    name = f"{driver}-{case}"
    one = task(name, driver, "/bin/busybox", ["sh", "-c", SHELL], Resources={"CPU": 10, "MemoryMB": 64}, User=user,
               KillTimeout=10**9 if case == "bridge" else 30 * 10**9)  # that one ignores its signal
    if driver == "docker":
        one["Config"] |= {"image": IMAGE, "network_mode": "none"}
    if driver == "script":
        one["Config"] = {"script": 'exec /bin/busybox sh -c "$1"', "args": [SHELL]}
    return job(name, [one], RestartPolicy=RESTART, **group)


def processes_with(file: str, text: str) -> set[int]:
    """Returns the processes that have `text` in a file of their /proc directory, or in the target of a descriptor."""
    def has(path: Path) -> bool:
        try:
            return text.encode() in (bytes(path.readlink()) if path.is_symlink() else path.read_bytes())
        except OSError:
            return False
    return {int(path.split("/")[2]) for path in glob.glob(f"/proc/[0-9]*/{file}") if has(Path(path))}


def runs(pid: int) -> bool:
    return bool((stat_fields(pid) or "Z")[0] != "Z")


def kill(pids: set[int]) -> None:
    assert pids
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    wait_for("the end of the killed processes", lambda: not any(map(runs, pids)))


class AdoptedTasks(MovingNode):
    maxDiff = None

    def pids(self, name: str) -> set[int]:
        return processes_with("environ", f"NOMAD_TASK_NAME={name}\0")

    def helpers(self, name: str, kind: str) -> set[int]:
        return processes_with("cmdline", f"\0{kind}\0") & processes_with("fd/*", self.alloc_id(name))

    def send(self, name: str, command: str) -> None:
        fifo = os.open(self.path(name, "local/commands"), os.O_WRONLY | os.O_NONBLOCK)
        os.write(fifo, f"\n{command}\n".encode())
        os.close(fifo)

    def output(self, name: str) -> list[str]:
        return "".join(Path(file).read_text() for file in self.node.log_files(self.alloc_id(name), name)).split()

    def echo(self, name: str, word: str) -> None:
        self.send(name, f"echo {word}")
        wait_for(f"{word} in the log of {name}", lambda: word in self.output(name))

    def exit_codes(self, name: str) -> list[int]:
        return list(wait_for(f"the exit of {name}", lambda: [
            event["ExitCode"] for event in self.api.allocs(name)[0]["TaskStates"][name]["Events"]
            if event["Type"] == "Terminated"]))

    def wait_recovered(self, name: str) -> None:
        wait_for(f"statistics of {name}", lambda: self.node.get(
            f"/v1/client/allocation/{self.alloc_id(name)}/stats")["ResourceUsage"]["MemoryStats"]["Usage"])

    def run_inside(self, name: str, text: str) -> Any:
        return self.node.cli("alloc", "exec", "-i=false", self.alloc_id(name),
                             "/bin/busybox", "sh", "-c", text, ok=False)

    def assert_replaced(self, name: str, exit_code: int | None) -> None:
        self.wait_starts(name, 2)
        if exit_code is not None:
            self.assertEqual(self.exit_codes(name), [exit_code], name)
        self.assertEqual(list(filter(runs, self.before[name])), [], name)
        self.assertEqual(glob.glob(f"/sys/fs/cgroup/**/nomad*/**/{self.alloc_id(name)}*", recursive=True), [])
        wait_for("the end of the relay", lambda: not self.helpers(name, "relay"))
        self.echo(name, "own")

    def start_jobs(self, jobs: list[Any]) -> None:
        self.before: dict[str, set[int]] = {}
        for one in jobs:
            self.api.run_job(one)
        for name in (one["ID"] for one in jobs):
            self.wait_starts(name, 1)
            self.before[name] = self.pids(name).union(
                *(self.helpers(name, kind) for kind in ("executor", "logmon", "docker_logger")))
            self.assertGreaterEqual(len(self.before[name]), 3, name)
        self.move_server()
        self.node.stop()

    def test_every_driver(self) -> None:
        require(not missing(), str(missing()))
        docker = self.enterContext(Dockerd())
        self.addCleanup(shutil.rmtree, SCRIPT_STATE, ignore_errors=True)
        cluster = NomadCluster(drivers=",".join(DRIVERS), config=f"""
            plugin_dir = "{BUILD}/tests/migrate/plugins"
            {SCRIPT_PLUGIN}
            plugin "docker" {{
              config {{
                endpoint = "unix://{docker.socket}"
                gc {{ image = false }}
              }}
            }}""")
        cluster.clients[0].env["DROVER_CGROUP_PARENT"] = cluster.clients[0].cgroup
        self.use(cluster)
        os.chmod(self.node.data_dir, 0o755)  # for the raw_exec task with a user
        self.start_jobs([shell_job(driver, case) for driver in DRIVERS for case in ("kept", "early", "orphan")] + [
            shell_job("exec", "bridge", Networks=BRIDGE), shell_job("raw_exec", "user", "nobody")])
        self.assert_refused(f'set state_dir = "{SCRIPT_STATE}"', "node")
        self.node.replace_config(SCRIPT_PLUGIN, f'{SCRIPT_PLUGIN[:-1]}\nconfig {{ state_dir = "{SCRIPT_STATE}" }}\n}}')
        for driver in DRIVERS:
            self.echo(f"{driver}-early", "last")
            self.send(f"{driver}-early", "exit 42")
        kill(self.helpers("raw_exec-orphan", "executor"))
        self.migrate("node")
        self.start_drover()
        for driver in DRIVERS:
            self.assert_replaced(f"{driver}-early", 42)
            self.assertEqual(self.output(f"{driver}-early"), ["last", "own"])
        self.check_exec()
        self.check_lost_processes()
        self.check_signals_and_restarts()

        self.api.cli("migrate", "release")
        for name in self.before:
            self.api.delete(f"/v1/job/{name}")
        wait_for("the end of all that Nomad started", lambda: not docker.containers() and not any(
            runs(pid) for pids in self.before.values() for pid in pids))
        wait_for("the collection of all allocations", lambda: self.node.status("PUT", "/v1/client/gc") == 200
                 and not list(Path(self.node.data_dir, "alloc").glob("*-*")))
        self.assertNotIn("Nomad uses this Docker daemon", self.node.log())

    def check_exec(self) -> None:
        for name in ("raw_exec-kept", "raw_exec-user", "exec-kept", "exec-bridge", "docker-kept"):
            self.wait_recovered(name)
            self.send(name, f"({IDENTITY}) > new; /bin/busybox mv new identity")
            expected = wait_for("the task's identity", self.path(name, "local/identity").read_text)
            done = self.run_inside(name, f"{IDENTITY}; exit 9")
            self.assertEqual(done.returncode, 9, done)
            self.assertEqual(done.stdout, expected, name)
            self.assertTrue(all(map(runs, self.before[name])), name)

    def check_lost_processes(self) -> None:
        orphans = [f"{driver}-orphan" for driver in DRIVERS]
        for name in orphans:
            self.wait_recovered(name)
            self.echo(name, "first")
        self.node.kill9()
        kill(set(self.node.find_processes("drover-driver-")) | self.helpers("exec-orphan", "executor"))
        for name in orphans:
            kill(self.helpers(name, "logmon"))
        for name in orphans:
            self.echo(name, "second")
        self.start_drover()
        for name in orphans:
            self.wait_recovered(name)
            self.assertEqual((self.starts(name), self.output(name)), (1, ["first", "second"]), name)
            self.assertEqual(len(self.helpers(name, "relay")), 1, name)
        kill(self.helpers("docker-orphan", "docker_logger"))
        for name in orphans:
            self.echo(name, "third")
            self.send(name, "exit 7")
        # Older kernels report an exit status only to the parent.
        kernel_reports = [int(part) for part in re.findall(r"\d+", os.uname().release)[:2]] >= [6, 15]
        for name in orphans:
            self.assert_replaced(name, 7 if kernel_reports or "exec" not in name else None)

    def check_signals_and_restarts(self) -> None:
        names = [f"{driver}-kept" for driver in DRIVERS]
        for name in names:
            self.wait_recovered(name)
            self.node.cli("alloc", "signal", "-s", "SIGHUP", self.alloc_id(name))
        for name in names:
            wait_for(f"the signal in {name}", lambda: self.output(name) == ["hup"])
            self.assertTrue(all(map(runs, self.before[name])), name)
            if name == "docker-kept":  # Nomad's docker_logger can miss output at the exit, also without drover
                self.send(name, "/bin/busybox seq 0 19999")
                self.echo(name, "20000")
            else:
                self.send(name, "trap '/bin/busybox seq 20000; exit 3' INT TERM")
                self.echo(name, "0")
            self.restart(name)
            self.assert_replaced(name, 3)
            lines = self.output(name)
            self.assertTrue(lines == ["hup", *map(str, range(20001)), "own"], (name, len(lines), lines[-3:]))
        network = self.run_inside("exec-bridge", "/bin/busybox readlink /proc/self/ns/net").stdout
        self.assertEqual(self.node.cli("alloc", "exec", self.alloc_id("exec-bridge"), "/bin/busybox", "cat",
                                       stdin="input").stdout, "input")
        self.send("exec-bridge", "trap '' INT TERM")
        self.echo("exec-bridge", "deaf")
        self.restart("exec-bridge")
        self.assert_replaced("exec-bridge", 137)
        self.echo("exec-bridge", "running")
        self.assertEqual({os.readlink(f"/proc/{pid}/ns/net") for pid in self.pids("exec-bridge")}, {network.strip()})

    def test_reserved_cores_a_script_check_and_a_reboot(self) -> None:
        require(len(os.sched_getaffinity(0)) > 1, "needs two cores")
        self.use(NomadCluster())
        shared, pinned = shell_job("raw_exec", "shared"), shell_job("exec", "pinned")
        pinned["TaskGroups"][0]["Tasks"][0]["Resources"] = {"Cores": 1, "MemoryMB": 64}
        self.start_jobs([shared, pinned])
        self.node.replace_config(NO_CONSUL, "")  # script checks then use the built-in catalog
        self.migrate("node")
        self.start_drover()

        def cpus(name: str) -> set[int]:
            return os.sched_getaffinity(min(self.pids(name)))
        self.wait_recovered("exec-pinned")
        self.restart("exec-pinned")
        self.assert_replaced("exec-pinned", 3)
        reserved = cpus("exec-pinned")
        self.assertFalse(reserved & cpus("raw_exec-shared"))
        self.api.cli("migrate", "release")
        self.api.delete("/v1/job/exec-pinned")
        wait_for("the freed core", lambda: reserved < cpus("raw_exec-shared"))

        shared["TaskGroups"][0]["Tasks"][0]["Services"] = [{"Name": "shared", "Checks": [
            {"Name": "script", "Type": "script", "Command": "/bin/busybox", "Args": ["touch", "local/checked"],
             "Interval": 10**9, "Timeout": 30 * 10**9}]}]
        checked = self.path("raw_exec-shared", "local/checked")
        self.api.run_job(shared)
        wait_for("the script check", checked.exists)

        # logmon stays, and stands for a process of the next boot that has the same PID and start time.
        self.node.kill9()
        [stranger] = self.helpers("raw_exec-shared", "logmon")
        kill(set(self.node.find_processes("drover-driver-")) | self.before["raw_exec-shared"] - {stranger})
        boot_id = Path(self.node.dir, "boot_id")
        boot_id.write_text(f"{uuid.uuid4()}\n")
        self.node.env["DROVER_BOOT_ID_FILE"] = str(boot_id)
        self.node.env["DROVER_FAILPOINT"] = "hook/adoption:2"
        self.node.start_drover()
        wait_for("a crash during the cleanup", self.node.process.poll)
        del self.node.env["DROVER_FAILPOINT"]
        self.node.start_drover()
        self.before["raw_exec-shared"].remove(stranger)
        self.assert_replaced("raw_exec-shared", None)
        self.assertTrue(runs(stranger))

    def test_going_back_after_lost_processes(self) -> None:
        self.use(NomadCluster(drivers="raw_exec"))
        self.start_jobs([shell_job("raw_exec", kind) for kind in ("executor", "logmon")])
        self.migrate("node")
        self.start_drover()
        for kind in ("executor", "logmon"):
            self.wait_recovered(f"raw_exec-{kind}")
            kill(self.helpers(f"raw_exec-{kind}", kind))
        self.echo("raw_exec-logmon", "drover")
        self.node.stop()
        self.migrate("back")
        self.assertEqual(self.pids("raw_exec-executor"), set())
        self.send("raw_exec-logmon", "echo between")
        self.cluster.stop_servers()
        self.api.start_nomad()
        self.cluster.wait_for_servers()
        self.node.start_nomad()
        self.wait_starts("raw_exec-executor", 2)
        self.echo("raw_exec-logmon", "nomad")
        self.assertEqual(self.output("raw_exec-logmon"), ["drover", "between", "nomad"])
        self.assertEqual(self.starts("raw_exec-logmon"), 1)

    def test_java(self) -> None:
        home = Path(require_program("java")).resolve().parents[1]
        linked = subprocess.check_output(["ldd", home / "bin/java", home / "lib/server/libjvm.so"], text=True)
        paths = {str(Path(path).resolve()): path for path in re.findall(r"\s(/lib\S+) \(", linked)}
        paths |= {path: path for path in (f"{home}/bin", f"{home}/conf", f"{home}/lib", "/etc")}
        cluster = NomadCluster(drivers="java")
        chroot = "chroot_env {\n" + "".join(f'"{source}" = "{target}"\n' for source, target in paths.items())
        cluster.clients[0].replace_config("chroot_env {", chroot)
        self.use(cluster)
        self.api.run_job(job("jvm", [task("jvm", "java", KillSignal="SIGTERM", Resources={"CPU": 100, "MemoryMB": 256},
                                          Templates=[{"DestPath": "local/Listen.java", "EmbeddedTmpl": JAVA_LISTENER}],
                                          Config={"class": "local/Listen.java"})]))
        self.api.wait_running("jvm", 1)
        wait_for("the listener", lambda: socket.create_connection(("127.0.0.1", 1099))).close()
        [pid] = self.pids("jvm")
        self.move_server()
        self.node.stop()
        self.migrate("node")
        self.start_drover()
        self.wait_recovered("jvm")
        self.assertEqual(self.pids("jvm"), {pid})
        self.node.cli("alloc", "restart", self.alloc_id("jvm"))
        self.assertEqual(self.exit_codes("jvm"), [143])
        wait_for("the new listener", lambda: socket.create_connection(("127.0.0.1", 1099))).close()
        self.assertFalse(runs(pid))
        [pid] = self.pids("jvm")
        mounts = Path(f"/proc/{pid}/mounts").read_text().splitlines()
        self.assertLess(len(mounts), 100, "expected a mount per top-level directory of the chroot, not per file")


if __name__ == "__main__":
    unittest.main(verbosity=2)
