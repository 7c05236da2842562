# SPDX-License-Identifier: Apache-2.0
"""Runs images and root file systems as microVMs. Boots are expensive, so cases share their VMs where they can.

With DROVER_MICROVM_BACKEND=firecracker, the same cases run on Firecracker, which needs KVM.
"""
import json
import os
import signal
import subprocess
import tempfile
import threading
import unittest
import urllib.request
import uuid
from pathlib import Path
from typing import Any

import microvm
from drover import DROVER, Agent, job, task, wait_for
from exec_test import Terminal
from image_builder import nginx_image
from image_registry import ImageRegistry
from network_test import ONCE, config, setUpModule, tearDownModule  # noqa: F401
from ports import free_ports

SLOW = microvm.BOOT_SECONDS
WEB = """
job "web" {
  group "g" {
    count = 2
    network {
      mode = "bridge"
      port "http" { to = 80 }
    }
    update {
      max_parallel      = 1
      min_healthy_time  = "1s"
      healthy_deadline  = "15m"
      progress_deadline = "20m"
    }
    shutdown_delay = "3s"
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "30s"
      }
    }
    task "t" {
      driver       = "microvm"
      kill_timeout = "30s"
      config {
        image   = "IMAGE"
        volumes = ["local/html:/usr/share/nginx/html:ro"]
      }
      template {
        data        = "VERSION"
        destination = "local/html/index.html"
      }
      resources { memory = 160 }
    }
  }
}
"""
COUNTER = """trap 'echo reloaded $(cat /secrets/key) >&2' HUP; trap 'echo stopping >&2; exit 7' TERM
i=0; while :; do i=$((i + 1)); echo $i; sleep 0.2; done"""


class MicrovmTest(unittest.TestCase):
    agent: Any
    image: str
    rootfs: str

    @classmethod
    def setUpClass(cls) -> None:
        files = cls.enterClassContext(tempfile.TemporaryDirectory())
        settings = microvm.settings(files)
        cls.rootfs = microvm.write_rootfs(Path(files, "root.img"))
        registry = cls.enterClassContext(ImageRegistry(password=False))
        cls.image = registry.push("nginx:1", nginx_image())
        cls.agent = cls.enterClassContext(Agent(f"{config()}\n{microvm.plugin_block(settings)}", env=registry.env))
        microvm.wait_healthy(cls.agent)

    @classmethod
    def tearDownClass(cls) -> None:
        cls.agent.stop_jobs()
        vms = Path(cls.agent.data_dir, "client/tasks/.microvm/vms")
        wait_for("the VMs' files to be removed", lambda: not list(vms.glob("*")))

    @classmethod
    def submit(cls, script: str, kind: str = "batch", mode: str = "none", options: dict[str, Any] | None = None,
               **fields: Any) -> str:
        name = uuid.uuid4().hex
        vm = {"rootfs": cls.rootfs, "command": "sh", "args": ["-c", script]} | (options or {})
        spec = task(driver="microvm", Config=vm, Resources={"CPU": 100, "MemoryMB": 160}, KillTimeout=30 * 10**9,
                    **fields)
        cls.agent.run_job(job(name, [spec], kind, Networks=[{"Mode": mode}], **ONCE))
        return name

    @classmethod
    def logs(cls, alloc: Any, kind: str = "stdout") -> str:
        return "".join(Path(path).read_text() for path in cls.agent.log_files(alloc["ID"], "t", kind))

    def ended(self, name: str) -> tuple[Any, Any]:
        """Returns the allocation and its last Terminated or Driver Failure event."""
        alloc, = wait_for("the job to end", lambda: [
            alloc for alloc in self.agent.allocs(name) if alloc["ClientStatus"] in ("complete", "failed")], SLOW, 0.2)
        events = alloc["TaskStates"]["t"]["Events"]
        return alloc, [event for event in events if event["Type"] in ("Terminated", "Driver Failure")][-1]


class Running(MicrovmTest):
    """One VM, which the last case stops."""
    name: str
    alloc: Any

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.set_secret("first-secret")
        secret = '{{ with nomadVar "nomad/jobs" }}{{ .key }}{{ end }}'
        templates = [
            {"EmbeddedTmpl": secret, "DestPath": "secrets/key", "ChangeMode": "signal", "ChangeSignal": "SIGHUP",
             "Splay": 1},
            {"EmbeddedTmpl": f"KEY={secret}", "DestPath": "secrets/env", "Envvars": True, "ChangeMode": "noop"}]
        check = {"Name": "who", "Type": "script", "Command": "whoami", "Interval": 3 * 10**9, "Timeout": 60 * 10**9}
        cls.name = cls.submit(COUNTER, "service", "bridge", {"work_dir": "/srv"}, User="redis",
                              Env={"WORDS": "a 'b' $c"}, Templates=templates,
                              Services=[{"Name": "counter", "Provider": "nomad", "Checks": [check]}])
        cls.alloc, = cls.agent.wait_running(cls.name, 1, SLOW)
        wait_for("the task's output", lambda: cls.logs(cls.alloc) or cls.logs(cls.alloc, "stderr"), SLOW, 0.2)
        assert cls.logs(cls.alloc), cls.logs(cls.alloc, "stderr")

    @classmethod
    def set_secret(cls, value: str) -> None:
        cls.agent.put("/v1/var/nomad/jobs", {"Items": {"key": value}})

    def shell(self, script: str, **options: Any) -> Any:
        return self.agent.cli("alloc", "exec", "-t=false", self.alloc["ID"], "sh", "-c", script, timeout=SLOW,
                              **{"stdin": ""} | options)

    def test_commands_have_the_tasks_user_environment_and_streams(self) -> None:
        done = self.shell('echo $(id -u) $HOME $PWD "$WORDS" $KEY; echo oops >&2; exit 3', ok=False)
        self.assertEqual((done.returncode, done.stdout, done.stderr),
                         (3, "999 /data /srv a 'b' $c first-secret\n", "oops\n"))
        text = "0123456789abcde\n" * 30000  # several windows
        self.assertEqual(self.shell("cat", stdin=text).stdout, text)
        missing = self.agent.cli("alloc", "exec", "-t=false", self.alloc["ID"], "absent", stdin="", ok=False)
        self.assertIn('"absent": No such file', missing.stderr)

    def test_script_check(self) -> None:
        wait_for("a passing check", lambda: [
            check for check in self.agent.get(f"/v1/client/allocation/{self.alloc['ID']}/checks").values()
            if check["Status"] == "success" and "redis" in check["Output"]], SLOW, 0.2)

    def test_terminal(self) -> None:
        terminal = Terminal(self.agent, "alloc", "exec", self.alloc["ID"], "sh", size=(31, 101))
        terminal.until(r"\$ ", SLOW)
        terminal.type("stty size; tty; exit 5\n")
        terminal.until(r"31 101\s+/dev/pts/", SLOW)
        self.assertEqual(terminal.close()[0], 5)

    def test_hypervisor_is_confined_and_measured(self) -> None:
        pid, = self.agent.find_processes(rf"^\S*/{microvm.PROGRAM} ")
        status = dict(line.split(":\t", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        self.assertGreater(int(status["Uid"].split()[0]), 1 << 30)
        self.assertEqual((int(status["CapEff"], 16), status["NSpid"].split()[-1]), (0, "1"))
        self.assertFalse(os.path.exists(f"/proc/{pid}/root/etc"))
        if microvm.BACKEND == "qemu":  # only Firecracker's musl builds have a filter
            self.assertEqual(status["Seccomp"], "2")
        self.assertLess(int(self.shell("awk '/MemTotal/ { print $2 }' /proc/meminfo").stdout), 160 << 10)
        wait_for("statistics", lambda: self.agent.get(f"/v1/client/allocation/{self.alloc['ID']}/stats")[
            "ResourceUsage"]["MemoryStats"]["Usage"] > 20 << 20)

    def test_new_secret_arrives_before_its_signal_and_stays_off_the_disk(self) -> None:
        self.set_secret("second-secret")
        wait_for("the reload", lambda: self.logs(self.alloc, "stderr"), SLOW)
        self.assertEqual(self.logs(self.alloc, "stderr"), "reloaded second-secret\n")
        self.assertIn("tmpfs", self.shell("grep ' /secrets ' /proc/mounts; echo canary > /tmp/file; sync").stdout)
        vms = Path(self.agent.data_dir, "client/tasks/.microvm/vms")
        disk, = vms.glob("*/disk-*")
        with open(disk, "rb") as file:
            written, offset = b"", 0
            while offset < disk.stat().st_size:
                try:
                    start = os.lseek(file.fileno(), offset, os.SEEK_DATA)
                except OSError:
                    break
                offset = os.lseek(file.fileno(), start, os.SEEK_HOLE)
                written += os.pread(file.fileno(), offset - start, start)
        self.assertTrue(b"canary" in written)
        self.assertFalse(b"-secret" in written)

    def test_z_survives_restarts_without_a_gap_and_stops_with_its_own_code(self) -> None:
        vm = self.agent.find_processes(rf"^\S*/{microvm.PROGRAM} ")
        plugin = self.agent.find_processes(r"^\S*/drover-driver-microvm")
        self.agent.kill9()
        os.kill(plugin[0], signal.SIGKILL)
        before = len(self.logs(self.alloc))
        wait_for("output without agent and plugin", lambda: len(self.logs(self.alloc)) > before + 10)
        self.agent.start()
        wait_for("exec after the restart", lambda: self.shell("true", ok=False).returncode == 0, SLOW, 0.2)
        self.assertEqual(self.agent.find_processes(rf"^\S*/{microvm.PROGRAM} "), vm)
        self.agent.delete(f"/v1/job/{self.name}")
        alloc, event = self.ended(self.name)
        self.assertEqual((event["ExitCode"], alloc["TaskStates"]["t"]["Restarts"]), (7, 0))
        lines = self.logs(alloc).split()
        self.assertEqual(lines, [str(number + 1) for number in range(len(lines))])


class Exits(MicrovmTest):
    def test_exit_status_and_its_cause(self) -> None:
        output = self.submit("seq 30000; echo last >&2; kill -USR1 $$")
        panic = self.submit("echo c > /proc/sysrq-trigger")
        oom = self.submit("exec tail /dev/zero")
        missing = self.submit("", options={"command": "/absent"})
        outside = self.submit("", options={"rootfs": "/etc/passwd"})

        alloc, event = self.ended(output)
        self.assertEqual((event["ExitCode"], event["Signal"]), (138, 10))
        wait_for("all output", lambda: self.logs(alloc) == "".join(f"{n + 1}\n" for n in range(30000)))
        self.assertEqual(self.logs(alloc, "stderr"), "last\n")
        self.assertIn("the guest's kernel panicked: sysrq triggered crash", self.ended(panic)[1]["DisplayMessage"])
        self.assertEqual(self.ended(oom)[1]["Details"]["oom_killed"], "true")
        event = self.ended(missing)[1]
        self.assertEqual(event["ExitCode"], 127)
        self.assertIn("/absent", event["DisplayMessage"])
        self.assertIn("image_paths", self.ended(outside)[1]["DisplayMessage"])

    def test_alloc_data_comes_back_when_the_task_exits(self) -> None:
        def on_host(name: str, script: str) -> Any:
            return task(name, command="/bin/sh", args=("-c", "cd $NOMAD_ALLOC_DIR/data; " + script),
                        Lifecycle={"Hook": name})

        script = "cd /alloc/data; rm old; echo more >>log; mkdir -p a/b; seq 100000 >a/b/out; ln -s a/b/out link"
        vm = task(driver="microvm", Config={"rootfs": self.rootfs, "command": "sh", "args": ["-c", script]},
                  Resources={"CPU": 100, "MemoryMB": 128})
        tasks = [vm, on_host("prestart", "touch old kept; echo first >log"),
                 on_host("poststop", "echo $(ls; cat log; wc -l <link) >../found")]
        self.agent.run_job(job("results", tasks, "batch", Networks=[{"Mode": "none"}], **ONCE))
        found = Path(self.agent.data_dir, "alloc", self.ended("results")[0]["ID"], "alloc/found")
        self.assertEqual(wait_for("the poststop task", found.read_text), "a kept link log first more 100000\n")

    def test_validation_refuses_what_a_vm_cannot_do(self) -> None:
        for old, new, reason in (('"bridge"', '"host"', "host's network"),
                                 ("volumes = ", "devices = ", "devices")):
            done = self.agent.cli("job", "validate", self.agent.job_file(WEB.replace(old, new)), ok=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(reason, done.stdout + done.stderr)

    def test_guest_sends_only_from_its_address_and_returns_the_interface(self) -> None:
        gateway = "172.26.64.1"
        script = f"""ping -c1 -w60 {gateway} >/dev/null && echo own address
ip address add 172.26.64.200/20 dev eth0; ping -c1 -w2 -I 172.26.64.200 {gateway} >/dev/null || echo no other"""
        vm = task(driver="microvm", Config={"rootfs": self.rootfs, "command": "sh", "args": ["-c", script]},
                  Resources={"CPU": 100, "MemoryMB": 128})
        after = task("after", command="/bin/busybox", args=("ping", "-c1", "-w60", gateway),
                     Lifecycle={"Hook": "poststop"})
        self.agent.run_job(job("net", [vm, after], "batch", Networks=[{"Mode": "bridge"}], **ONCE))
        alloc, _ = self.ended("net")
        self.assertEqual((alloc["ClientStatus"], self.logs(alloc)), ("complete", "own address\nno other\n"))


class Nginx(MicrovmTest):
    def deploy(self, version: str) -> None:
        text = WEB.replace("IMAGE", self.image).replace("VERSION", version)
        self.agent.cli("job", "run", self.agent.job_file(text), timeout=4 * SLOW)

    def addresses(self) -> list[str]:
        """Returns the registered instances that have passed their check, as a load balancer would find them."""
        healthy = {alloc["ID"] for alloc in self.agent.allocs("web")
                   if (alloc["DeploymentStatus"] or {}).get("Healthy") and alloc["DesiredStatus"] == "run"}
        return [f"http://{each['Address']}:{each['Port']}/" for each in self.agent.get("/v1/service/web")
                if each["AllocID"] in healthy]

    @staticmethod
    def fetch(url: str) -> str:
        with urllib.request.urlopen(url, timeout=SLOW) as response:
            return str(response.read().decode())

    def test_serves_through_a_rolling_update_and_an_agent_kill(self) -> None:
        self.deploy("one")
        answers: list[str] = []
        done = threading.Event()

        def request() -> None:
            while not done.wait(0.5):
                try:
                    answers.extend([self.fetch(url) for url in self.addresses()] or ["no instance"])
                except OSError as error:
                    answers.append(str(error))
        client = threading.Thread(target=request)
        client.start()
        try:
            wait_for("an answer", lambda: answers, SLOW)
            self.deploy("two")
            wait_for("the new version", lambda: "two" in answers, SLOW)
        finally:
            done.set()
            client.join()
        self.assertEqual(set(answers), {"one", "two"})

        urls = self.addresses()
        self.agent.kill9()
        self.assertEqual([self.fetch(url + "?while-down") for url in urls], ["two", "two"])
        self.agent.start()
        self.assertEqual([self.fetch(url) for url in urls], ["two", "two"])
        for alloc in self.agent.wait_running("web", 2):
            if alloc["DesiredStatus"] == "run":
                wait_for("the access log", lambda: "while-down" in self.logs(alloc))
                self.assertEqual(alloc["TaskStates"]["t"]["Restarts"], 0, json.dumps(alloc))

    def test_z_port_forward_reaches_the_guest(self) -> None:
        local = free_ports(1)[0]
        alloc = next(alloc for alloc in self.agent.allocs("web") if alloc["DesiredStatus"] == "run")
        with subprocess.Popen([DROVER, "alloc", "port-forward", alloc["ID"], f"{local}:http"],
                              env=self.agent.env | {"NOMAD_ADDR": self.agent.address}) as forward:
            try:
                self.assertEqual(wait_for("a forwarded port", lambda: self.fetch(f"http://127.0.0.1:{local}/")), "two")
            finally:
                forward.terminate()


class Fingerprint(unittest.TestCase):
    def test_kvm_that_does_not_boot_a_guest_in_time_is_unhealthy(self) -> None:
        settings = f'kernel = "{microvm.kernel()}"\nbackend = "{microvm.BACKEND}"\nboot_timeout = "1ms"\n'
        with Agent(microvm.plugin_block(settings)) as agent:
            def driver() -> Any:
                return agent.get(f"/v1/node/{agent.get('/v1/nodes')[0]['ID']}")["Drivers"]["microvm"]
            wait_for("the probe's result", lambda: 'accelerator = "tcg"' in driver()["HealthDescription"], SLOW)
            self.assertFalse(driver()["Healthy"])
            self.assertEqual(agent.find_processes(microvm.PROGRAM + " "), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
