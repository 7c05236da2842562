# SPDX-License-Identifier: Apache-2.0
"""Runs the same jobs under the oci driver and a real Docker daemon, with images from a private registry."""
import fcntl
import os
import platform
import re
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
import uuid
from pathlib import Path
from typing import Any

import dockerd
from drover import Agent, job, stat_fields, task, wait_for
from exec_test import Terminal
from image_builder import (VOLUME_SCRIPT, busybox_image, directory, file, libraries, nginx_image, program, redis_image,
                           symlink, volume_image)
from image_registry import ImageRegistry
from network_test import ONCE, config, setUpModule, tearDownModule  # noqa: F401
from require import require, require_program

DRIVERS = ("oci", "docker")
SERVICE = """
job "{name}" {{
  group "g" {{
    network {{
      mode = "{mode}"
      port "main" {{ to = {port} }}
    }}
    task "t" {{
      driver = "{driver}"
      config {{
        image = "{image}"
        ports = ["main"]
      }}
    }}
  }}
}}
"""
BRIDGE_SETTINGS = 'bridge_subnet_ipv6 = "fd00:d::/112"\nbridge_mtu = 1400\nbridge_dns = ["192.0.2.53"]\n'
# Prints what a program can observe of its container.
REPORT = """
id -u; id -g; id -G | tr ' ' '\\n' | sort -nu; pwd; umask; echo $HOME $PATH $KEPT $REPLACED
env | cut -d= -f1 | sort | xargs
grep -E '^(Cap|NoNewPrivs|Seccomp:)' /proc/self/status
for path in /new /etc/hosts /tmp/new /local/new /alloc/logs/new /empty/new /filled/new; do
  touch $path 2>/dev/null && echo writable $path
done
stat -c '%n %u %g %a' / /empty /filled /filled/seed /tmp
awk '$2 == "/sys" || $2 == "/proc/sys" { print $2, substr($4, 1, 2) }' /proc/mounts
readlink /etc/mtab; ls /.dockerenv
df /dev/shm; ls /sys/class/net; cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/self/oom_score_adj
[ $HOSTNAME = $(hostname) ] && [ $HOSTNAME = $(cat /etc/hostname) ] && echo named
cd /sys/fs/cgroup
cat memory.max pids.max cpu.max memory/memory.limit_in_bytes pids/pids.max cpu/cpu.cfs_quota_us 2>/dev/null
"""


class ImageTest(unittest.TestCase):
    agent: Any
    registry: Any
    image: str
    maxDiff = None

    def submit(self, driver: str, user: str = "", kind: str = "batch", **options: Any) -> str:
        name = uuid.uuid4().hex
        cpu = 20000 if options.get("cpu_hard_limit") else 1000  # the limit also slows down the runtime
        spec = task(driver=driver, Config={"image": self.image, "network_mode": "none"} | options, User=user,
                    Env={"REPLACED": "job"}, Resources={"CPU": cpu, "MemoryMB": 64})
        self.agent.run_job(job(name, [spec], kind=kind, **ONCE))
        return name

    def logs(self, alloc: Any, kind: str = "stdout") -> str:
        return "".join(Path(path).read_text() for path in self.agent.log_files(alloc["ID"], "t", kind))

    def result(self, name: str) -> str:
        """Returns the output of a job that completes, or the events of one that fails."""
        alloc, = wait_for("the job to end", lambda: [
            alloc for alloc in self.agent.allocs(name) if alloc["ClientStatus"] in ("complete", "failed")], every=0.1)
        if alloc["ClientStatus"] == "failed":
            return "\n".join([name, *(event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"])])
        return str(wait_for("its output", lambda: self.logs(alloc)))


class Images(ImageTest):
    @classmethod
    def setUpClass(cls) -> None:
        require(not dockerd.missing(), str(dockerd.missing()))
        cls.registry = cls.enterClassContext(ImageRegistry())
        daemon = cls.enterClassContext(dockerd.Dockerd(bridge="172.29.0.1/16"))
        shared = (f'auth {{ config = "{cls.registry.auth_file}" }}\nallow_privileged = true\nallow_caps = ["all"]\n'
                  "volumes { enabled = true }\n")
        cls.agent = cls.enterClassContext(Agent(
            f'{config()}\nplugin "oci" {{\nconfig {{\n{shared}}}\n}}\n'
            f'plugin "docker" {{\nconfig {{\n{shared}endpoint = "unix://{daemon.socket}"\n}}\n}}\n',
            env=cls.registry.env))
        cls.image = cls.registry.push("report:1", busybox_image().extend(
            directory("empty", 0o750, uid=999, gid=7), directory("filled", uid=999), file("filled/seed", "x"),
            file("groups", "root:x:0:\nredis:x:999:\nstaff:x:50:nginx,redis\nvideo:x:44:\n"),
            symlink("etc/group", "/groups"),
            User="redis", WorkingDir="/missing", Env=["KEPT=image", "REPLACED=image"],
            Volumes={"/empty": {}, "/filled/": {}}, Entrypoint=["echo", "entrypoint"], Cmd=["cmd"]))

    def alike(self, **options: Any) -> str:
        oci, docker = map(self.result, [self.submit(driver, **options) for driver in DRIVERS])
        self.assertEqual(oci, docker)
        return oci

    def report(self, script: str = "", **options: Any) -> str:
        script = f'({REPORT}{script}) >/local/report 2>&1; cat /local/report >/dev/stdout'
        return self.alike(entrypoint=["sh", "-c"], args=[script], **options)

    def test_the_images_defaults(self) -> None:
        self.assertRegex(self.report("ls /dev"), r"^999\n999\n50\n999\n/missing\n0022\n/data \S+ image job\n")

    def test_command_and_entrypoint(self) -> None:
        self.assertEqual(self.alike(args=["a"]), "entrypoint a\n")
        self.assertEqual(self.alike(entrypoint=["echo", "own"]), "own\n")
        self.assertEqual(self.alike(entrypoint=[""], command="echo", args=["b"]), "b\n")

    def test_restrictions(self) -> None:
        self.assertIn("writable /filled/new", self.report(
            "ulimit -n; ulimit -Hn; echo $PPID; grep Cpus_allowed_list /proc/self/status; ls /dev/mine",
            user="0:staff", group_add=["video", "77"], readonly_rootfs=True, work_dir="/tmp", init=True,
            cap_add=["net_raw"], cap_drop=["chown"], security_opt=["no-new-privileges", "seccomp=unconfined"],
            pids_limit=99, memory_hard_limit=100, cpu_hard_limit=True, cpuset_cpus=str(min(os.sched_getaffinity(0))),
            shm_size=1 << 20, oom_score_adj=500, ulimit=[{"nofile": "100:200"}], cgroupns="private",
            devices=[{"host_path": "/dev/full", "container_path": "/dev/mine"}]))

    def test_host_namespaces(self) -> None:
        script = "for kind in ipc net pid uts; do readlink /proc/self/ns/$kind; done | xargs"
        self.assertIn(os.readlink("/proc/self/ns/net"), self.alike(
            entrypoint=["sh", "-c", script], network_mode="host", pid_mode="host", ipc_mode="host", uts_mode="host"))

    def test_a_privileged_task_mounts_for_the_host(self) -> None:
        shared = Path(self.agent.dir, "propagated")
        subprocess.run(["mount", "--mkdir", "--make-shared", "-t", "tmpfs", "none", shared], check=True)
        self.addCleanup(subprocess.check_call, ["umount", "-R", shared])
        script = "mkdir /m/x; mount -t tmpfs none /m/x; grep -q '/sys sysfs rw' /proc/mounts; ls /dev/kmsg"
        name = self.submit("oci", "root", privileged=True, volumes=[f"{shared}:/m:rshared"],
                           entrypoint=["sh", "-ec", script])
        self.assertEqual(self.result(name), "/dev/kmsg\n")
        self.assertTrue((shared / "x").is_mount())

    def test_own_network(self) -> None:
        self.assertIn("gateway is listed", self.report(
            "hostname; grep '^[a-z]' /etc/resolv.conf | sort;"  # newer versions of Docker add comments
            "cat /sys/class/net/eth0/address /proc/sys/net/core/somaxconn;"
            "grep db /etc/hosts | xargs; ip address | grep -c $(hostname -i)/;"
            "grep -q $(ip route | awk '/default/ { print $3 }').outer /etc/hosts && echo gateway is listed",
            user="1234", network_mode="", hostname="mine", mac_address="02:00:00:00:00:07",
            extra_hosts=["db:192.0.2.7", "outer:host-gateway"], sysctl=[{"net.core.somaxconn": "77"}],
            dns_servers=["127.0.0.9"], dns_search_domains=["example.test"], dns_options=["ndots:2"]))

    def test_a_small_pids_limit_and_the_short_host_name(self) -> None:
        self.assertEqual(self.alike(entrypoint=["grep", "-o", "db.example.*", "/etc/hosts"], pids_limit=1,
                                    network_mode="", hostname="db.example.test"), "db.example.test db\n")

    def test_mounts(self) -> None:
        host = Path(self.agent.dir, "shared")
        (host / "inner").mkdir(parents=True)
        (host / "file").write_text("from the host\n")
        self.assertIn("from the host", self.report(
            "cat /host/file /etc/resolv.conf; touch /host/new /host/inner/new; ls /local/made;"
            "grep ' /scratch ' /proc/mounts",
            user="root", volumes=["local/made:/host/inner", f"{host}:/host:ro", "local:/empty"], mount=[
                {"type": "bind", "source": f"{host}/file", "target": "/etc/resolv.conf"},
                {"type": "tmpfs", "target": "/scratch", "tmpfs_options": [{"size": 1 << 20, "mode": 0o750}]}]))

    def test_an_images_volume_is_a_plain_directory_with_a_copy(self) -> None:
        image = self.registry.push("volume:1", volume_image())
        self.assertIn("renamed\n", self.alike(image=image, user="redis", args=["sh", "-c", VOLUME_SCRIPT]))

    def test_named_volumes_are_filled_while_empty_and_outlive_the_task(self) -> None:
        def run(script: str, **options: Any) -> str:
            return self.alike(user="root", entrypoint=["sh", "-c", f"echo $({script})"], **options)

        self.assertEqual(run("ls /filled; stat -c %u /filled; echo anonymous >/anonymous/x", mount=[
            {"source": "kept", "target": "/filled", "volume_options": [{"no_copy": True}]},
            {"target": "/anonymous"}]), "0\n")
        self.assertEqual(run("stat -c %u /filled; mv /filled/seed /filled/moved; ls /anonymous", mount=[
            {"type": "volume", "source": "kept", "target": "/filled"}, {"target": "/anonymous"}]), "999\n")
        self.assertEqual(run("touch /filled/new; ls /filled /root", volume_driver="local",
                             volumes=["kept:/filled:ro", "other:/root:nocopy"]), "/filled: moved /root:\n")

    def test_exec_searches_the_path_first_and_sets_the_terminal_type(self) -> None:
        script = ("for name in /local/id /tmp/uname /up.sh /local/check.sh; do printf '#!/bin/sh\\necho mine' >$name;"
                  "chmod +x $name; done; echo ready; exec sleep 3600")
        for driver in DRIVERS:
            name = self.submit(driver, "root", "service", entrypoint=["sh", "-c", script], work_dir="/tmp", init=True)
            self.addCleanup(self.agent.delete, f"/v1/job/{name}")
            alloc, = self.agent.wait_running(name, 1)
            wait_for("the files", lambda: self.logs(alloc))
            for command, output in [(["id", "-u"], "0"), (["uname"], "Linux"), (["../../up.sh"], "mine"),
                                    (["./uname"], "mine"), (["sh", "-c", "echo $0 ${TERM:-none}"], "sh none")]:
                with self.subTest(driver, command=command):
                    done = self.agent.cli("alloc", "exec", "-i=false", alloc["ID"], *command, ok=False)
                    self.assertEqual(done.stdout.strip(), output, done.stderr)
            if driver == "oci":
                self.assertEqual(self.agent.cli("alloc", "exec", "-i=false", alloc["ID"], "check.sh").stdout, "mine\n")
            terminal = Terminal(self.agent, "alloc", "exec", alloc["ID"], "sh", "-c", "echo type=$TERM.")
            self.assertIn("type=xterm.", terminal.until(r"type=.*\."))
            terminal.close()

    def test_capabilities_allow_their_system_calls(self) -> None:
        image = self.registry.push("perl:1", busybox_image().extend(program("bin/perl", "perl"), *libraries("perl")))
        bpf, perf, read_memory = {"x86_64": (321, 298, 310), "aarch64": (280, 241, 270)}[platform.machine()]

        def denied(*calls: int) -> list[str]:
            """Makes the calls with invalid arguments, and prints 1 for each that fails with EPERM."""
            return ["perl", "-e", "print map { syscall($_, -1, 0, 0, 0, 0, -1); $! == 1 ? 1 : 0 } @ARGV",
                    *map(str, calls)]
        self.assertEqual(self.alike(image=image, cap_add=["sys_admin"], args=denied(bpf, perf)), "00")
        # Docker allows process_vm_readv only since version 23.
        self.assertEqual(self.result(self.submit("oci", image=image, args=denied(bpf, perf, read_memory))), "110")

    def test_init_leaves_nothing_in_a_mounted_dev(self) -> None:
        host = Path(self.agent.dir, "dev")
        host.mkdir()
        os.mknod(host / "null", 0o20666, os.makedev(1, 3))
        self.assertEqual(self.result(self.submit("oci", privileged=True, init=True, volumes=[f"{host}:/dev"],
                                                 entrypoint=["sh", "-c", "echo $PPID"])), "1\n")
        self.assertEqual([name for name in os.listdir(host) if "init" in name], [])

    def test_mistakes_are_named(self) -> None:
        bare = self.registry.push("bare:1", busybox_image().extend(Cmd=[]))
        mistakes: list[tuple[dict[str, Any], str]] = [
            ({"user": "daemon"}, '"daemon" is not in the image\'s /etc/passwd'),
            ({"user": "4294967296"}, "is not in the image"),
            ({"image": bare}, "the image has no command"),
            ({"entrypoint": ["nosuch"]}, '"nosuch": executable file not found'),
            ({"volumes": ["local:/x:suid"]}, 'found "suid"'),
            ({"volumes": ["local:/x", "secrets:/x/"]}, "two mounts"),
            ({"runtime": "nvidia"}, "device block"),
            ({"cgroupns": "mine"}, "cgroupns: expected"),
            ({"network_mode": "host", "sysctl": [{"net.core.somaxconn": "77"}]}, "not allowed in host network"),
        ]
        for name, message in [(self.submit("oci", **options), message) for options, message in mistakes]:
            self.assertIn(message, self.result(name))

    def serve(self, driver: str, image: str, port: int, mode: str) -> tuple[Any, tuple[str, int]]:
        name = f"{driver}-{port}"
        self.agent.cli("job", "run", "-detach", "-",
                       stdin=SERVICE.format(name=name, driver=driver, image=image, port=port, mode=mode))
        self.addCleanup(self.agent.delete, f"/v1/job/{name}")
        alloc = self.agent.get(f"/v1/allocation/{self.agent.wait_running(name, 1)[0]['ID']}")
        published, = alloc["AllocatedResources"]["Shared"]["Ports"]
        return alloc, (published["HostIP"], published["Value"])

    def test_redis_with_a_published_port(self) -> None:
        image = self.registry.push("redis:7", redis_image())
        for driver in DRIVERS:
            with self.subTest(driver):
                alloc, address = self.serve(driver, image, 6379, "host")
                wait_for("Redis", lambda: "Ready to accept" in self.logs(alloc))
                with socket.create_connection(address, 60) as client:
                    client.sendall(b"SET greeting hello\r\n")
                    self.assertEqual(client.recv(99), b"+OK\r\n")
                script = "redis-cli get greeting; redis-cli save; stat -c %U dump.rdb"
                self.assertEqual(self.agent.cli("alloc", "exec", "-i=false", alloc["ID"], "sh", "-c", script).stdout,
                                 "hello\nOK\nredis\n")
                stats = f"/v1/client/allocation/{alloc['ID']}/stats"
                wait_for("statistics", lambda: self.agent.get(stats)["ResourceUsage"]["MemoryStats"]["Usage"] > 1 << 20)
                if driver == "oci":
                    shim = stat_fields(self.agent.wait_processes("^redis-server", 1)[0])[1]
                    status = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{shim}/status").read_text()))
                    self.assertEqual(status["Threads"], "1")
                    self.assertLess(int(status["RssAnon"]), 1024)
                self.agent.delete(f"/v1/job/{alloc['JobID']}")
                wait_for("the default stop signal", lambda: "Received SIGTERM" in self.logs(alloc))

    def test_nginx_in_a_group_network(self) -> None:
        image = self.registry.push("nginx:1", nginx_image())
        for driver in DRIVERS:
            with self.subTest(driver):
                alloc, (host, port) = self.serve(driver, image, 80, "bridge")
                url = f"http://{host}:{port}/"
                self.assertEqual(wait_for("nginx", lambda: urllib.request.urlopen(url).read()), b"hello from nginx\n")
                with self.assertRaisesRegex(urllib.error.HTTPError, "404"):
                    urllib.request.urlopen(url + "deleted.html")
                wait_for("the access log", lambda: "GET /deleted.html" in self.logs(alloc))
                self.agent.delete(f"/v1/job/{alloc['JobID']}")
                wait_for("the image's stop signal", lambda: "(SIGQUIT) received" in self.logs(alloc, "stderr"))


class DefaultPermissions(ImageTest):
    runtime: Path  # runs runc, but holds up launches while this file is locked

    @classmethod
    def setUpClass(cls) -> None:
        require(not dockerd.missing(), str(dockerd.missing()))
        cls.registry = cls.enterClassContext(ImageRegistry())
        daemon = cls.enterClassContext(dockerd.Dockerd())
        cls.runtime = Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "runc")
        cls.runtime.write_text('#!/bin/sh\ncase "$*" in *--bundle*) flock -s "$0" true; esac\n'
                               f'exec {require_program("runc")} "$@"\n')
        cls.runtime.chmod(0o755)
        auth = f'auth {{ config = "{cls.registry.auth_file}" }}\n'
        cls.agent = cls.enterClassContext(Agent(
            f'plugin "oci" {{\nconfig {{\n{auth}runtime = "{cls.runtime}"\n{BRIDGE_SETTINGS}}}\n}}\n'
            f'plugin "docker" {{\nconfig {{\n{auth}endpoint = "unix://{daemon.socket}"\n}}\n}}\n',
            env=cls.registry.env))
        cls.image = cls.registry.push("plain:1", busybox_image().extend(Cmd=["echo", "ran"]))

    def test_symlinks_at_mount_points_are_replaced(self) -> None:
        host = self.enterContext(tempfile.TemporaryDirectory())
        for paths in (["dev"], ["proc", "sys", "etc"], ["etc/hosts", "etc/hostname", "etc/resolv.conf"]):
            image = self.registry.push(
                f"{paths[0]}:1", busybox_image().extend(*(symlink(path, host) for path in paths)))
            output = self.result(self.submit("oci", image=image, args=["stat", "-c", "%F", *paths]))
            self.assertEqual(os.listdir(host), [])
            self.assertRegex(output, r"^((directory|regular.*)\n)+$")

    def test_volumes_over_kernel_files_are_ignored(self) -> None:
        image = self.registry.push("volumes:1", busybox_image().extend(
            directory("dev"), file("dev/null"), symlink("alias", "/dev"),
            Volumes={path: {} for path in ("/dev", "/alias/new", "/proc/sys", "/sys", "/devices")}))
        script = "[ -c /dev/null ]; [ ! -e /dev/new ]; [ -d /sys/class ]; ls -d /devices"
        self.assertEqual(self.result(self.submit("oci", image=image, args=["sh", "-ec", script])), "/devices\n")

    def test_volumes_cannot_multiply_an_images_files(self) -> None:
        links = [f"/link{number}" for number in range(20)]
        image = self.registry.push("multiplied:1", busybox_image().extend(
            file("data/zeros", "\0" * (8 << 20)), *(symlink(link[1:], "/data") for link in links),
            Volumes=dict.fromkeys(links, {})))
        self.assertIn("more than twice the size of the image",
                      self.result(self.submit("oci", image=image, args=["echo", "ran"])))

    def test_task_files_cannot_replace_devices(self) -> None:
        image = self.registry.push("alias:1", busybox_image().extend(symlink("alias", "/dev")))
        for target in ("/dev", "/alias", "/alias/pts"):
            name = self.submit("oci", image=image, volumes=[f"local:{target}"])
            self.assertIn("cannot replace the standard devices", self.result(name))

    def test_named_volumes_belong_to_a_namespace(self) -> None:
        def run(namespace: str, script: str, source: str = "data", target: str = "/x") -> str:
            name, query = uuid.uuid4().hex, f"?namespace={namespace}"
            config = {"image": self.image, "network_mode": "none", "args": ["sh", "-c", f"echo ran $({script})"],
                      "mount": [{"source": source, "target": target}]}
            self.agent.run_job(job(name, [task(driver="oci", Config=config)], "batch", **ONCE) | {
                "Namespace": namespace})
            alloc, = wait_for("the job to end", lambda: [
                alloc for alloc in self.agent.get(f"/v1/job/{name}/allocations{query}")
                if alloc["ClientStatus"] in ("complete", "failed")], every=0.1)
            failed = alloc["ClientStatus"] == "failed"
            return str(alloc["TaskStates"] if failed else wait_for("its output", lambda: self.logs(alloc)))

        for namespace in ("red", "blue"):
            self.agent.cli("namespace", "apply", namespace)
        volumes = Path(self.agent.data_dir, "client/tasks/.volumes")
        run("red", "echo secret >/x/file")
        self.assertEqual((volumes / "red/data/file").read_text(), "secret\n")
        self.assertEqual(run("blue", "ls /x"), "ran\n")
        self.assertIn("expected a volume name", run("blue", "ls /x", "../red/data"))
        self.assertIn("cannot replace the standard devices", run("blue", "", target="/dev"))

        # A crash left a complete copy of the image's files, half of which it had moved.
        (volumes / "red/.complete-data").mkdir()
        (volumes / "red/.complete-data/rest").touch()
        self.assertEqual(run("red", "ls /x"), "ran file rest\n")
        for number in range(1023):
            (volumes / f"blue/{number}").mkdir()
        self.assertIn("at most 1024 volumes", run("blue", "", "more"))
        self.assertEqual(run("blue", ""), "ran\n")

    def test_the_bridges_settings_reach_the_task(self) -> None:
        script = "cat /sys/class/net/eth0/mtu; grep nameserver /etc/resolv.conf; ip -6 route | grep -o 'via fd00:d::1'"
        self.assertEqual(self.result(self.submit("oci", network_mode="", args=["sh", "-c", f"echo $({script})"])),
                         "1400 nameserver 192.0.2.53 via fd00:d::1\n")

    def test_shared_propagation_is_refused(self) -> None:
        shared = '${lower("SHARED")}'  # the scheduler would not place a literal value
        mount = {"type": "bind", "source": "local", "target": "/x", "bind_options": [{"propagation": shared}]}
        for driver in DRIVERS:
            for name in (self.submit(driver, volumes=[f"local:/x:ro,r{shared}"]), self.submit(driver, mount=[mount])):
                self.assertIn("propagation needs a privileged task", self.result(name))

    def test_the_oom_score_can_only_be_raised(self) -> None:
        self.assertIn("expected at least 0, found -1", self.result(self.submit("oci", oom_score_adj="${-1}")))
        self.assertEqual(self.result(self.submit("oci", oom_score_adj=500)), "ran\n")

    def test_a_stop_ends_the_wait_for_a_launch_slot(self) -> None:
        slots = max(16, 4 * (os.cpu_count() or 1))  # ProcessDriver::starts_at_once()
        tasks = [task(driver="oci", Config={"image": self.image, "network_mode": "none"},
                      Resources={"CPU": 1, "MemoryMB": 32}) | {"Name": f"t{number}"} for number in range(slots)]
        queued = self.registry.push("queued:1", busybox_image().extend(file("new")))
        with self.runtime.open() as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
            began = time.monotonic()
            self.agent.run_job(job("slots", tasks, kind="batch", **ONCE))
            self.agent.wait_processes("^flock", slots)
            name = self.submit("oci", image=queued)
            wait_for("the pull", lambda: "pulled in" in str(self.agent.allocs(name)))
            self.agent.delete(f"/v1/job/{name}")
            # Slots expire after three seconds, so on a slow machine the task is already being launched.
            if time.monotonic() < began + 2.5:
                wait_for("the stop", lambda: self.agent.allocs(name)[0]["ClientStatus"] == "complete")
                self.agent.wait_processes("^flock", slots)
        wait_for("the stop", lambda: self.agent.allocs(name)[0]["ClientStatus"] == "complete")
        wait_for("the other tasks", lambda: self.agent.allocs("slots")[0]["ClientStatus"] == "complete")


if __name__ == "__main__":
    unittest.main(verbosity=2)
