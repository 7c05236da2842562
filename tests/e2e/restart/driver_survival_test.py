# SPDX-License-Identifier: Apache-2.0
"""A JVM, virtual machines and containers run under the real agent and write numbered lines; agent and plugins are
killed with -9. The same pids, no restart, no event, every line once and in order. Then agent and plugins are dead while
tasks of all three end: by themselves, by a signal, out of memory; the next agent tells each end as it was. At last the
example jobs of java and qemu (docker's is in tests/e2e/docker_test.py), and nothing is left.
"""
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..", "support"))
import dockerd  # noqa: E402
import driver_guest  # noqa: E402
import guest  # noqa: E402
import microvm  # noqa: E402
from drover import BUILD, Agent, event_types, free_ports, job, process_start, task, wait_for  # noqa: E402
from image_builder import busybox_image  # noqa: E402
from image_registry import ImageRegistry  # noqa: E402

EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../..", "examples")
# What it does is in the file /alloc/data/do: "exit" or "eat" (memory beside the heap).
JAVA = """
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
public class Main {
    public static void main(String[] args) throws Exception {
        Path order = Path.of("/alloc/data/do");
        for (int i = 0; !Files.exists(order); i++) { System.out.println("line " + i); Thread.sleep(10); }
        System.out.println("last");
        if (Files.readString(order).startsWith("exit")) System.exit(7);
        for (List<ByteBuffer> kept = new ArrayList<>(); ; ) {
            ByteBuffer buffer = ByteBuffer.allocateDirect(8 << 20);
            for (int i = 0; i < buffer.capacity(); i += 4096) buffer.put(i, (byte) 1);
            kept.add(buffer);
        }
    }
}
"""
# The guest's shell listens for what to do.
GUEST = """
nc -ll -p 7 -e sh & i=0
while :; do echo line $i; i=$((i+1)); usleep 200000; done
"""
CONTAINER = """
i=0; while [ ! -e /alloc/data/do ]; do echo line $i; i=$((i+1)); PAUSE; done; echo last
grep -q exit /alloc/data/do && exit 7; exec tail /dev/zero
"""
# Pauses without a child process, because user-mode Linux can panic if a process is killed while it forks.
ON_HOST_KERNEL = "exec 3<>/dev/ptmx" + CONTAINER.replace("PAUSE", "read -t 0.05 unused <&3")
BOOT_SECONDS = 600  # in tests/host, the guests are emulated inside another virtual machine
NO_RESTART = {"RestartPolicy": {"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**9},
              "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
DRIVERS = ("java", "qemu", "docker", "oci", "microvm")
# Job -> its driver and how it will end: exit code, signal, out of memory.
JOBS = {"java-exit": (7, 0, False), "java-oom": (137, 9, True), "java-kill": (137, 9, False),
        "qemu-exit": (driver_guest.EXIT_CODE, 0, False), "qemu-oom": (137, 9, True), "qemu-kill": (137, 9, False),
        "microvm-exit": (7, 0, False),
        "oci-exit": (7, 0, False), "oci-oom": (137, 9, True), "oci-kill": (137, 9, False),
        "docker-exit": (7, 0, False), "docker-oom": (137, 9, True), "docker-kill": (137, 9, False)}
SILENT = ("qemu-kill",)  # a machine that never boots


class DriverSurvival(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        try:
            cls.kernel, cls.initrd = driver_guest.make(os.path.join(BUILD, "driver-guest"))
            if not shutil.which("javac"):
                raise guest.Missing("javac (package default-jdk-headless)")
            if reason := dockerd.missing():
                raise guest.Missing(reason)
        except guest.Missing as reason:
            print(f"skipped: {reason}")
            sys.exit(77)
        cls.agent = None
        cls.run_dirs_before = cls.run_dirs()
        cls.daemon = dockerd.Dockerd().start()
        registry = cls.enterClassContext(ImageRegistry(password=False))
        cls.image = registry.push("shell:1", busybox_image())
        images = os.path.dirname(cls.kernel)
        cls.agent = Agent(extra=f"""
plugin "qemu" {{
  config {{
    image_paths = ["{images}"]
  }}
}}
{microvm.plugin_block(microvm.settings())}
plugin "docker" {{
  config {{
    endpoint = "unix://{cls.daemon.socket}"
  }}
}}
""", env=registry.env).start()
        try:
            wait_for("all drivers healthy", lambda: all(
                cls.agent.driver_healthy(cls.agent.get("/v1/nodes")[0], name) for name in DRIVERS), 60)
            cls.allocs = {}
            cls.submit()
        except BaseException:
            print(cls.agent.log()[-6000:])
            cls.tearDownClass()
            raise

    @staticmethod
    def run_dirs():
        """What tasks may leave in /run."""
        found = set()
        for name in ("drover-qemu", "drover-root"):
            if os.path.isdir(f"/run/{name}"):
                found.update(f"{name}/{entry}" for entry in os.listdir(f"/run/{name}"))
        return found

    @classmethod
    def tearDownClass(cls):
        if cls.agent:
            cls.agent.destroy()
        cls.daemon.destroy()

    @classmethod
    def submit(cls):
        classes = os.path.join(cls.agent.dir, "classes")
        with open(os.path.join(cls.agent.dir, "Main.java"), "w") as f:
            f.write(JAVA)
        subprocess.run(["javac", "--release", "17", "-d", classes, os.path.join(cls.agent.dir, "Main.java")],
                       check=True)
        subprocess.run(["chmod", "-R", "a+rX", classes], check=True)
        copy = task("copy", "raw_exec", "/bin/cp", ["-r", classes, "${NOMAD_ALLOC_DIR}/data/"],
                    Lifecycle={"Hook": "prestart", "Sidecar": False})
        # The guests boot first, before the other tasks compete with them for the CPU.
        for name in sorted(JOBS, key=lambda name: not name.startswith(("qemu", "microvm"))):
            driver, memory, more = name.split("-")[0], 128, {}
            if driver == "java":
                config = {"class": "Main", "class_path": "/alloc/data/classes",
                          "jvm_options": ["-XX:+UseSerialGC", "-Xmx48m", "-XX:MaxDirectMemorySize=2g"]}
            elif driver == "docker":
                config = {"image": dockerd.IMAGE, "network_mode": "none", "command": "/bin/sh",
                          "args": ["-c", ON_HOST_KERNEL]}
                memory = 16
            elif driver == "oci":
                config, memory = {"image": cls.image, "command": "/bin/sh", "args": ["-c", ON_HOST_KERNEL]}, 16
            elif driver == "microvm":
                config = {"image": cls.image, "args": ["sh", "-c", CONTAINER.replace("PAUSE", "usleep 200000")]}
                more = {"Networks": [{"Mode": "none"}]}
            else:
                args = driver_guest.ARGS + (["-m", "1500"] if name == "qemu-oom" else [])  # more than it may use
                config = {"kernel": cls.kernel, "initrd": cls.initrd, "append": driver_guest.append(GUEST),
                          "port_map": {"ctl": 7}, "args": args + (["-S"] if name in SILENT else [])}
                more = {"Networks": [{"ReservedPorts": [{"Label": "ctl", "Value": free_ports(1)[0]}]}]}
            main = task("main", driver, Resources={"CPU": 100, "MemoryMB": memory}, Config=config)
            cls.agent.run_job(job(name, ([copy] if driver == "java" else []) + [main], **more, **NO_RESTART))
            cls.allocs[name] = cls.agent.wait_running(name, 1)[0]["ID"]
            if name not in SILENT:
                wait_for(f"lines of {name}", lambda: cls.count(name) > 5, BOOT_SECONDS, every=0.1)

    @classmethod
    def lines(cls, name):
        text = b""
        for path in cls.agent.log_files(cls.allocs[name], "main"):
            with open(path, "rb") as f:
                text += f.read()
        return [line.strip() for line in text.split(b"\n")[:-1]]  # the last one may still be growing

    @classmethod
    def count(cls, name):
        """Numbered lines so far, checked to be 0..n exactly once and in order. (A guest's kernel may say more.)"""
        numbered = [line for line in cls.lines(name) if line.startswith(b"line ")]
        for i, line in enumerate(numbered):
            if line != b"line %d" % i:
                raise AssertionError(f"{name}: line {i} is {line!r}, after {numbered[max(0, i - 2):i]!r}")
        return len(numbered)

    def pids(self):
        """Of each job's task, the process whose end is the task's, with its start time."""
        found = {}
        for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
            try:
                with open(f"/proc/{pid}/environ", "rb") as f:
                    environ = f.read()
                with open(f"/proc/{pid}/comm") as f:
                    program = f.read().strip()
            except OSError:
                continue
            for name, alloc in self.allocs.items():
                wanted = {"java": "java", "qemu": "qemu-system-x86"}.get(name.split("-")[0])
                if f"NOMAD_ALLOC_ID={alloc}".encode() in environ and program == wanted:
                    found[name] = (pid, process_start(pid))
        for name, alloc in self.allocs.items():
            if name.startswith("oci"):
                pid = int(next(Path(self.agent.data_dir).glob(f"client/tasks/.oci/{alloc}*/pid")).read_text())
                found[name] = (pid, process_start(pid))
            if name.startswith("microvm"):
                pid, = self.agent.find_processes(rf"{alloc}\S*/drover-microvm-relay ")
                found[name] = (pid, process_start(pid))
            if name.startswith("docker"):
                state = self.daemon.api("GET", f"/containers/main-{alloc}/json")["State"]
                found[name] = (state["Pid"], process_start(state["Pid"]))
        return found

    def state(self, name):
        return self.agent.get(f"/v1/allocation/{self.allocs[name]}")["TaskStates"]["main"]

    def check_all_well(self, pids):
        for name, alloc in self.allocs.items():
            wait_for(f"{name} running", lambda: self.agent.get(f"/v1/allocation/{alloc}")["ClientStatus"] == "running")
            wait_for(f"the main task of {name} started", lambda: self.state(name)["State"] != "pending")
            state = self.state(name)
            self.assertEqual((state["State"], state["Restarts"]), ("running", 0))
            events = [kind for kind in event_types(state)
                      if kind != "Driver" or name not in ("oci-exit", "microvm-exit")]  # their pulls
            self.assertEqual(events, ["Received", "Task Setup", "Started"], name)
        self.assertEqual(self.pids(), pids, "task pids changed")
        before = {name: self.count(name) for name in self.allocs if name not in SILENT}
        for name, count in before.items():
            wait_for(f"lines of {name} go on", lambda: self.count(name) > count + 5, 60, every=0.1)

    def plugin_pids(self) -> list[int]:
        """Waits until all are up: tasks run and log while the agent is still relaunching their plugins."""
        def healthy() -> list[int]:
            pids = [p["PID"] for p in self.agent.get("/v1/plugins")["Plugins"]
                    if p["Name"] in DRIVERS and p["State"] == "healthy"]
            return pids if len(pids) == len(DRIVERS) else []
        return list(wait_for("all plugins healthy", healthy))

    def kill_plugins(self, victims: list[int]) -> None:
        for pid in victims:
            os.kill(pid, signal.SIGKILL)

    def test_0_commands_in_tasks(self):
        def run(name, *command):
            done = self.agent.cli("alloc", "exec", "-i=false", "-t=false", "-task", "main", self.allocs[name], *command, ok=False)
            return done.returncode, done.stdout, done.stderr
        for name in ("java-exit", "docker-exit", "oci-exit", "microvm-exit"):
            self.assertEqual(run(name, "/bin/sh", "-c", "echo out; echo err >&2; exit 7"), (7, "out\n", "err\n"), name)
        code, out, err = run("java-exit", "/nosuch")
        self.assertEqual((code, out), (1, ""))
        self.assertRegex(err, r"^failed to exec into task: rpc error: code = Unknown desc = failed to start command: "
                         r".*/nosuch.*[Nn]o such file")
        # The daemon's own answer; some versions say 126 of a program that is not there.
        code, out, err = run("docker-exit", "/nosuch")
        self.assertIn(code, (126, 127), err)
        self.assertRegex(out, r'^OCI runtime exec failed: .*exec: "/nosuch": .*no such file')
        code, out, err = run("qemu-exit", "/bin/true")
        self.assertEqual((code, out), (1, ""))
        self.assertRegex(err, r"^failed to exec into task: rpc error: code = \w+ desc = .*needs guest_agent = true")

    def test_1_plugins(self):
        pids = self.pids()
        self.assertEqual(sorted(pids), sorted(JOBS))
        self.kill_plugins(self.plugin_pids())
        self.check_all_well(pids)

    def test_2_agent(self):
        pids = self.pids()
        self.agent.kill9()
        self.agent.start()
        self.check_all_well(pids)

    def test_3_agent_and_plugins(self):
        pids = self.pids()
        plugins = self.plugin_pids()
        self.agent.kill9()
        self.kill_plugins(plugins)
        self.agent.start()
        self.check_all_well(pids)

    def order(self, name, what, ports):
        """Makes a task end, without the agent."""
        driver, end = name.split("-")
        if end == "kill":
            return
        if driver == "qemu":
            with socket.create_connection(ports[name], 10) as shell:
                shell.sendall({"exit": b"qemu-exit\n", "oom": b"dd if=/dev/zero of=/big bs=1M count=2000\n"}[end])
                wait_for(f"{name} ended", what, BOOT_SECONDS)
            return
        with open(os.path.join(self.agent.alloc_dir(self.allocs[name]), "alloc", "data", "do.new"), "w") as f:
            f.write({"exit": "exit", "oom": "eat"}[end])
        os.rename(f.name, f.name.removesuffix(".new"))

    def test_4_ends_that_nobody_saw(self):
        pids = self.pids()
        ports = {name: self.port_of(self.allocs[name]) for name in JOBS if name.startswith("qemu")}
        plugins = self.plugin_pids()
        self.agent.kill9()
        self.kill_plugins(plugins)
        # Last, because an emulated guest fills its memory slowly while it shares a CPU with the other tasks.
        for name, (pid, start) in sorted(pids.items(), key=lambda item: item[0] == "qemu-oom"):
            def ended(pid=pid, start=start):
                return process_start(pid) != start
            if name.endswith("-kill"):
                os.kill(pid, signal.SIGKILL)
            else:
                self.order(name, ended, ports)
            wait_for(f"{name} ended", ended, BOOT_SECONDS)
        self.agent.start()
        for name, expected in JOBS.items():
            wait_for(f"{name} dead", lambda: self.state(name)["State"] == "dead", 60)
            ended = [e for e in self.state(name)["Events"] if e["Type"] == "Terminated"]
            self.assertEqual([(e["ExitCode"], e["Signal"], e["Details"]["oom_killed"] == "true") for e in ended],
                             [expected], name)
            if name not in SILENT:
                self.count(name)
            if name.startswith(("docker", "oci", "microvm")) and not name.endswith("-kill") or name == "java-exit":
                self.assertEqual(self.lines(name)[-1], b"last", name)

    def test_5_examples(self):
        disk = os.path.join(os.path.dirname(self.kernel), "halt.img")
        with open(disk, "wb") as f:  # a boot sector that waits: hlt, jump back
            f.write(b"\xf4\xeb\xfd".ljust(510, b"\0") + b"\x55\xaa")
        for name, options in (("java", []), ("qemu", ["-var", f"image={disk}"])):
            path = os.path.join(EXAMPLES, f"{name}.nomad.hcl")
            self.agent.cli("job", "run", "-detach", *options, path)
            with open(path) as f:
                job_id = re.search(r'^job "(.*)"', f.read(), re.M).group(1)
            alloc = self.agent.wait_running(job_id, 1, 60)[0]
            address, port = wait_for("the port", lambda: self.port_of(alloc["ID"]))
            wait_for(f"{name} listens", lambda: socket.create_connection((address, port), 5).close() is None, 60)
            events = event_types(self.agent.get(f"/v1/allocation/{alloc['ID']}")["TaskStates"][job_id])
            self.assertEqual([kind for kind in events if kind != "Driver"], ["Received", "Task Setup", "Started"])
            self.agent.cli("job", "stop", "-detach", job_id)
            wait_for(f"{name} being stopped", lambda: any(e["Type"] == "Killing" for e in self.agent.get(
                f"/v1/allocation/{alloc['ID']}")["TaskStates"][job_id]["Events"]))
            if name == "qemu":  # this guest knows no power button; not to wait until its patience runs out
                for pid in self.agent.find_processes(r"^\S*qemu-system-x86_64 "):
                    os.kill(pid, signal.SIGTERM)
            self.agent.wait_status(job_id, "complete", seconds=60)
            self.agent.delete(f"/v1/job/{job_id}?purge=true")

    def port_of(self, alloc):
        ports = self.agent.get(f"/v1/allocation/{alloc}")["AllocatedResources"]["Shared"]["Ports"]
        return ports[0]["HostIP"] or "127.0.0.1", ports[0]["Value"]

    def test_6_nothing_left(self):
        for name in self.allocs:
            self.agent.delete(f"/v1/job/{name}?purge=true")
        wait_for("no container left", lambda: self.daemon.containers() == [], 90, every=0.2)
        self.agent.wait_nothing_left()
        wait_for("nothing new in /run", lambda: not self.run_dirs() - self.run_dirs_before, every=0.2)


if __name__ == "__main__":
    unittest.main(verbosity=2, failfast=True)
