# SPDX-License-Identifier: Apache-2.0
"""The example LXC driver with real containers: `plugin check`, and the same jobs under drover and Nomad."""
import os
import pty
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, DROVER, QUIET, job, task, wait_for
from lxc_example import EXAMPLE, PLUGIN, assert_conforms, build_example
from require import require_program
from scenario import CLIENT_OPTIONS, NO_CONSUL, nomad_cgroups, remove_nomad_cgroups
from token_agent import TokenAgent

WORK = Path(tempfile.mkdtemp(prefix="drover-lxc-"))
IMAGE = WORK / "images/busybox"
IDLE = "echo ready; sleep 3600 & while :; do wait; done"


def setUpModule() -> None:
    unittest.addModuleCleanup(shutil.rmtree, WORK)
    build_example(WORK)
    with open(IMAGE / "etc/passwd", "a") as passwd:
        passwd.write("app:x:1200:1300::/:/bin/sh\n")


class Conformance(unittest.TestCase):
    def check(self, config: str, *options: str, wrapper: tuple[str, ...] = ()) -> str:
        (WORK / "case.hcl").write_text(config)
        command = [*wrapper, DROVER, "plugin", "check", "-config", WORK / "case.hcl", *options, WORK / PLUGIN]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout

    def test_passes_every_check(self) -> None:
        assert_conforms(self.check((WORK / "check.hcl").read_text()))

    def test_needs_only_glibc(self) -> None:
        dynamic = subprocess.check_output(["readelf", "--dynamic", WORK / PLUGIN], text=True)
        self.assertEqual(set(re.findall(r"NEEDED.*\[(lib.*)\.so", dynamic)) - {"libm"}, {"libc"})

    def test_fingerprint_names_the_problem(self) -> None:
        good = (WORK / "check.hcl").read_text()
        for config, setup, reason in (
                (re.sub("image_dir.*", "", good), ":", "set image_dir"),
                (good.replace("/images", "/missing"), ":", "No such file"),
                (good, "umount -l /sys/fs/cgroup", "cgroup"),
                (good, f"mount --bind /dev/null {require_program('lxc-start')}", "install the lxc package")):
            with self.subTest(reason):
                private_mounts = ("unshare", "--mount", "sh", "-ec", setup + '; exec "$@"', "sh")
                self.assertRegex(self.check(config, "-run", "driver/fingerprint", wrapper=private_mounts),
                                 f"found (unhealthy|undetected).*{reason}")


class AgentCase(unittest.TestCase):
    """Shares one agent among a class's tests, and checks after each test that its containers are gone."""
    nomad = False
    allow_root = False
    agent: Any
    state: Path
    volume: Path

    @classmethod
    def setUpClass(cls) -> None:
        program = require_program("nomad") if cls.nomad else DROVER
        cls.addClassCleanup(remove_nomad_cgroups, nomad_cgroups())
        agent = cls.agent = TokenAgent(NO_CONSUL if cls.nomad else "")
        cls.addClassCleanup(agent.destroy)
        cls.state, cls.volume = Path(agent.dir, "state"), Path(agent.dir, "a volume")
        cls.volume.mkdir()
        cls.volume.chmod(0o777)
        (cls.volume / "file").write_text("from the host\n")
        client = CLIENT_OPTIONS.replace("raw_exec", "lxc") + f"""
            cni_path = "/usr/lib/cni"
            gc_disk_usage_threshold = 100
            gc_inode_usage_threshold = 100
            host_volume "data" {{ path = "{cls.volume}" }}"""
        config = Path(agent.config)
        config.write_text(config.read_text().replace(QUIET[1], client) + f"""
            telemetry {{ publish_allocation_metrics = true }}  # Otherwise Nomad requests no statistics.
            plugin_dir = "{WORK}/plugins"
            plugin "drover-driver-lxc" {{
              config {{
                image_dir = "{IMAGE.parent}"
                state_dir = "{cls.state}"
                {"allow_root = true" if cls.allow_root else ""}
              }}
            }}
            """)
        agent.program = program
        agent.env.update(TMPDIR=agent.dir, CHECKPOINT_DISABLE="1", DROVER_CGROUP_PARENT=agent.cgroup)
        agent.start(ready=False)
        wait_for("the driver", lambda: any(node["Status"] == "ready" and agent.driver_healthy(node, "lxc")
                                           for node in agent.get("/v1/nodes")))

    def tearDown(self) -> None:
        for each in self.agent.get("/v1/jobs"):
            if not each["Stop"]:
                self.agent.delete(f"/v1/job/{each['ID']}")
        wait_for("the removal of all containers", lambda: not self.leftovers())

    def leftovers(self) -> list[object]:
        return [*self.state.glob(".sandboxes/*"), *Path(f"/run/lxc/lock{self.state}").glob(".drover-*"),
                *self.agent.find_processes("lxc-start|drover-sandbox/init"),
                *(mount for mount in self.agent.mounts() if mount.startswith(str(self.state))),
                *(cgroup for cgroup in self.agent.cgroups() if "%2F" in cgroup)]

    def submit(self, script: str, config: Any = None, group: Any = None, **fields: Any) -> str:
        """Runs a shell script once, and returns the allocation's ID."""
        name = f"job{len(self.agent.get('/v1/jobs'))}"
        options = {"image": "busybox", "command": "sh", "args": ["-c", script], **(config or {})}
        main = task(driver="lxc", Config=options, Resources={"CPU": 500, "MemoryMB": 32}, **fields)
        self.agent.run_job(job(name, [main], "batch", Volumes={"data": {"Type": "host", "Source": "data"}},
                               RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}, **(group or {})))
        return str(wait_for("an allocation", lambda: self.agent.allocs(name))[0]["ID"])

    def event(self, alloc: str, kind: str) -> Any:
        """Waits for a task event, and fails if the task ends without it."""
        def find() -> Any:
            state = (self.agent.get(f"/v1/allocation/{alloc}").get("TaskStates") or {}).get("t", {})
            found = [event for event in state.get("Events") or [] if event["Type"] == kind]
            self.assertTrue(found or state.get("State") != "dead", state)
            return found
        return wait_for(kind, find)[0]

    def wait_log(self, alloc: str, text: str, stream: str = "stdout") -> None:
        self.event(alloc, "Started")
        log = Path(self.agent.alloc_dir(alloc), f"alloc/logs/t.{stream}.0")
        wait_for(repr(text), lambda: log.read_text().count("\n") >= text.count("\n"))
        self.assertEqual(log.read_text(), text)

    def shell(self, alloc: str, script: str) -> Any:
        return self.agent.cli("alloc", "exec", "-i=false", "-t=false", alloc, "sh", "-c", script, ok=False)


class UnderDrover(AgentCase):
    def test_example_job(self) -> None:
        self.agent.cli("job", "run", "-detach", str(EXAMPLE / "hello.nomad.hcl"))
        [alloc] = self.agent.wait_status("hello", "complete")
        log = Path(self.agent.alloc_dir(alloc["ID"]), "alloc/logs/hello.stdout.0")
        self.assertEqual(wait_for("the greeting", log.read_text), "hello from nobody\n")

    def test_task_and_exec_get_the_same_settings_and_restrictions(self) -> None:
        value = " 'one'\nlxc.uts.name = two "
        probes = {
            'echo "$VALUE"': value,
            "echo $(id -u) $(id -G) $PWD": "1200 1300 /local",
            "cat '/in put/file'": "from the host",
            "touch /alloc/data/x /local/x /secrets/x /tmp/x /dev/shm/x /out/x; echo $?": "0",
            "touch '/in put/y' /alloc/logs/y 2>&1 | grep -c Read-only": "2",
            "grep nameserver /etc/resolv.conf": "nameserver 192.0.2.53",
            "echo $(awk '/^(CapEff|NoNewPrivs|Seccomp):/ { print $2 }' /proc/self/status)": "0000000000000000 1 2",
            "unshare -U true 2>&1 | grep -c 'not permitted'": "1",
            "echo $(ls /proc/self/fd)": "0 1 2 3",  # 3 is the directory that ls reads
        }
        script, expected = "; ".join(probes) + "; echo error >&2; ", "\n".join(probes.values()) + "\n"
        # LXC's commands would complain on stderr if they saw LD_PRELOAD.
        alloc = self.submit(script + IDLE, {"work_dir": "/local"}, {"Networks": [{"DNS": {"Servers": ["192.0.2.53"]}}]},
                            User="app", Env={"VALUE": value, "LD_PRELOAD": f"{WORK}/missing.so"},
                            VolumeMounts=[{"Volume": "data", "Destination": "/in put", "ReadOnly": True},
                                          {"Volume": "data", "Destination": "/out"}])
        self.wait_log(alloc, expected + "ready\n")
        self.wait_log(alloc, "error\n", "stderr")
        self.assertEqual((self.volume / "x").stat().st_uid, 1200)
        done = self.shell(alloc, script + "exit 7")
        self.assertEqual((done.stdout, done.stderr, done.returncode), (expected, "error\n", 7))
        stats = f"/v1/client/allocation/{alloc}/stats"
        wait_for("statistics", lambda: self.agent.get(stats)["ResourceUsage"]["MemoryStats"]["Usage"])

    def test_exit_status(self) -> None:
        cases = {"sleep 3600 & exit 137": ["137", "0", "false"],
                 "kill -HUP $$": ["129", "1", "false"],
                 "exec dd if=/dev/zero of=/dev/null bs=128M count=1": ["137", "9", "true"]}
        for alloc, expected in [(self.submit(script), expected) for script, expected in cases.items()]:
            details = self.event(alloc, "Terminated")["Details"]
            self.assertEqual([details[key] for key in ("exit_code", "signal", "oom_killed")], expected)

    def test_task_survives_plugin_and_agent(self) -> None:
        alloc = self.submit("trap 'echo hangup; exit 5' HUP; " + IDLE, Env={"VALUE": "kept"})
        self.wait_log(alloc, "ready\n")
        for plugin in self.agent.wait_processes(f"^{WORK / PLUGIN}", 1):
            os.kill(plugin, signal.SIGKILL)
        wait_for("exec by a new plugin", lambda: self.shell(alloc, "echo $VALUE").stdout == "kept\n", every=0.5)
        self.agent.kill9()
        self.agent.start(ready=False)
        wait_for("exec by a new agent", lambda: self.shell(alloc, "echo $VALUE").stdout == "kept\n", every=0.5)
        self.agent.cli("alloc", "signal", "-s", "SIGHUP", alloc)
        self.wait_log(alloc, "ready\nhangup\n")
        self.assertEqual(self.event(alloc, "Terminated")["ExitCode"], 5)


class UnderNomad(UnderDrover):
    nomad = True


class Isolation(AgentCase):
    def test_start_errors_name_the_cause(self) -> None:
        cases = [(self.submit("", {"image": name}), "image: expected")
                 for name in ("..", "../images/busybox", str(IMAGE), "busybox\nlxc.uts.name = x")]
        cases += [(self.submit("", User=user), "allow_root") for user in ("root", "00", "1200:0")]
        cases += [(self.submit("", User=user), "user: expected") for user in ("bin", "4294967295")]
        cases += [(self.submit("", {"image": "missing"}), "images/missing: No such file"),
                  (self.submit("", {"command": "missing"}), "run missing: No such file"),
                  (self.submit("", {"work_dir": "/missing"}), "work_dir /missing: No such file")]
        for alloc, message in cases:
            self.assertIn(message, self.event(alloc, "Driver Failure")["DisplayMessage"])

    def test_mount_points_stay_in_the_container(self) -> None:
        outside = WORK / "outside"
        outside.mkdir()
        (IMAGE / "host").symlink_to(outside)
        alloc = self.submit("", VolumeMounts=[{"Volume": "data", "Destination": "/host/new"}])
        self.assertIn("mount /host/new", self.event(alloc, "Driver Failure")["DisplayMessage"])
        self.assertEqual(list(outside.iterdir()), [])

    def test_group_network(self) -> None:
        alloc = self.submit("hostname; hostname -i; ip -o -4 address show eth0 | grep -o '172[0-9.]*/'; " + IDLE,
                            group={"Networks": [{"Mode": "bridge"}]})
        status = wait_for("an address", lambda: self.agent.get(f"/v1/allocation/{alloc}").get("NetworkStatus"))
        self.wait_log(alloc, f"{alloc[:8]}\n{status['Address']}\n{status['Address']}/\nready\n")

    def test_exec_has_a_terminal(self) -> None:
        alloc = self.submit(IDLE)
        self.wait_log(alloc, "ready\n")
        terminal = pty.openpty()
        for end in terminal:
            self.addCleanup(os.close, end)
        done = subprocess.run([DROVER, "alloc", "exec", "-address", self.agent.address, "-t", alloc, "sh", "-c",
                               "tty && exit 9"], stdin=terminal[1], stdout=terminal[1], timeout=DEADLINE)
        self.assertEqual(done.returncode, 9)


class WithRoot(AgentCase):
    allow_root = True

    def test_root_changes_only_its_own_layer_and_opens_no_other_device(self) -> None:
        os.mknod(self.volume / "device", 0o20666, os.makedev(60, 0))  # a number reserved for experiments
        alloc = self.submit("rm /bin/ls && id -u; cat /data/device 2>&1 | grep -c 'not permitted\\|denied'",
                            User="root", VolumeMounts=[{"Volume": "data", "Destination": "/data"}])
        self.wait_log(alloc, "0\n1\n")
        self.assertTrue((IMAGE / "bin/ls").is_symlink())


if __name__ == "__main__":
    unittest.main(verbosity=2)
