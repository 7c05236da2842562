# SPDX-License-Identifier: Apache-2.0
"""What a task gets on a systemd host with cgroup v2: its share under pressure, and files of its own."""
import unittest
from typing import Any

from drover import ApiError
from host_cluster import Cluster, install, shell_job
from machine import Machine, wait

UNIT = "/sys/fs/cgroup/drover-tasks.service"
CONFIG = """plugin "raw_exec" { config { enabled = true } }
client { options = { "driver.denylist" = "qemu" } }
server { default_scheduler_config { memory_oversubscription_enabled = true } }
"""


def sized_job(name: str, script: str, driver: str = "exec", **resources: int) -> Any:
    spec = shell_job(name, script, driver)
    spec["TaskGroups"][0]["Tasks"][0] |= {"KillSignal": "SIGKILL", "Resources": {"CPU": 20, "MemoryMB": 64} | resources}
    return spec


class Resources(unittest.TestCase):
    def test_one_host(self) -> None:
        with Machine() as self.machine:
            install(self.machine)
            self.machine.write("/etc/drover.d/tasks.hcl", CONFIG)
            self.cluster = Cluster(self.machine)
            for step in (self.quiet_start, self.unit_and_environment, self.small_limits, self.generated_files,
                         self.cpu_weights, self.memory_reservation):
                with self.subTest(step.__name__):
                    print(step.__name__, flush=True)
                    step()

    def output(self, spec: Any, last: str = "end") -> tuple[str, list[str]]:
        """Runs a job, and returns its allocation and the lines that it prints before `last`."""
        alloc = self.cluster.run_job(spec)
        wait("the task's output", lambda: last in self.cluster.log(alloc))
        return alloc, self.cluster.log(alloc)[:-1]

    def cgroup_value(self, alloc: str, file: str, key: str) -> int:
        return int(self.machine.run(f"cat $(find /sys/fs/cgroup -type d -name '{alloc[:8]}%*')/{file} | "
                                    f"sed -n 's/^{key} //p'"))

    def stop(self, *jobs: str) -> None:
        for name in jobs:
            self.cluster.cli("job", "stop", "-detach", name)

    def quiet_start(self) -> None:
        self.machine.run("systemctl restart drover")
        report = self.machine.attempt("drover doctor").stdout
        for line in ("exec ran a task", "nomad: outbound connections and published ports work", "0 errors"):
            self.assertIn(line, report)
        self.assertNotRegex(self.machine.run("ip link; iptables-save; ls /run /var/lib/drover/alloc"),
                            "nomad|drover0|DROVER|drover-net|doctor|probe")
        self.assertEqual(self.machine.run("journalctl -q -u drover -u drover-tasks -p warning"), "")

    def unit_and_environment(self) -> None:
        alloc, lines = self.output(sized_job("plain", "env; echo end; exec sleep 4242", "raw_exec"))
        self.assertNotRegex("\n".join(lines), "INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE")
        # The unit survives the loss of its main process, and cannot be stopped by accident.
        self.machine.run("systemctl kill --kill-whom=main -s KILL drover-tasks; ! systemctl restart drover-tasks\n"
                         "systemctl daemon-reload")
        self.machine.run(f"systemctl set-property drover-tasks TasksMax=4000; grep -x 4000 {UNIT}/pids.max")
        self.assertIn("sleep 4242", self.machine.run("systemctl status --full drover-tasks"))
        stats = wait("statistics", lambda: self.cluster.get(f"/v1/client/allocation/{alloc}/stats")["Tasks"]["t"])
        self.assertNotIn("Kernel Max Usage", stats["ResourceUsage"]["MemoryStats"]["Measured"])
        self.stop("plain")

    def small_limits(self) -> None:
        spec = sized_job("small", "cd /sys/fs/cgroup; until read pids < pids.max; [ $pids = 3 ]; do :; done\n"
                                  "cat memory.max pids.max; echo 9 > pids.max || echo read-only\n"
                                  "echo end; exec sleep 3600", MemoryMB=300)
        spec["TaskGroups"][0]["Tasks"][0]["Config"]["pids_limit"] = 3
        alloc, lines = self.output(spec)
        self.assertEqual(lines, [str(300 << 20), "3", "read-only"])
        with self.assertRaisesRegex(ApiError, "of its pids_limit of 3"):
            self.cluster.cli("alloc", "exec", "-i=false", alloc, "true")
        self.stop("small")

    def generated_files(self) -> None:
        network = {"Mode": "bridge", "Hostname": "db.example.test", "DNS": {"Servers": ["127.0.0.9"]}}
        spec = sized_job("files", "echo end; exec sleep 3600")
        spec["TaskGroups"][0]["Networks"] = [network]
        alloc, _ = self.output(spec)
        # Only systemd-resolved knows the name _gateway.
        self.machine.run(f"getent hosts _gateway; resolvectl domain {self.machine.interface} a.test b.test\n"
                         "sed -i 's/$/ /' /etc/hosts")
        self.machine.wait_until("grep b.test /etc/resolv.conf")
        seen = self.cluster.cli("alloc", "exec", "-i=false", alloc, "sh", "-c",
                                "grep nameserver /etc/resolv.conf; getent hosts db; getent hosts _gateway || :")
        self.assertRegex(seen, r"\Anameserver 127.0.0.9\n172\S+ +db.example.test db\n\Z")
        self.stop("files")

    def cpu_weights(self) -> None:
        spin = "echo end; exec taskset 1 sh -c 'while :; do :; done'"
        allocs = [self.output(sized_job(driver, spin, driver, CPU=mhz))[0]
                  for driver, mhz in (("raw_exec", 20), ("exec", 500))]
        before = [self.cgroup_value(alloc, "cpu.stat", "usage_usec") for alloc in allocs]
        wait("CPU time", lambda: self.cgroup_value(allocs[1], "cpu.stat", "usage_usec") > before[1] + 2 * 10**6)
        small, large = (self.cgroup_value(one, "cpu.stat", "usage_usec") - used for one, used in zip(allocs, before))
        self.stop("raw_exec", "exec")
        self.assertGreater(large, 5 * small)

    def memory_reservation(self) -> None:
        fill = "head -c 40M /dev/zero > /local/file; sync; echo end; exec sleep 3600"
        reserved, _ = self.output(sized_job("reserved", fill, MemoryMB=60, MemoryMaxMB=200))
        exceeding, _ = self.output(sized_job("exceeding", fill, MemoryMB=10, MemoryMaxMB=200))
        self.machine.wait_until(f"grep -x {70 << 20} {UNIT}/memory.low")
        # The kernel falls back on protected memory once there is no other, so ask for less than that.
        self.machine.run("systemctl daemon-reload; sync; echo 1 > /sys/fs/cgroup/memory.reclaim")
        while self.cgroup_value(exceeding, "memory.stat", "file") > 20 << 20:
            self.machine.run("echo 16M > /sys/fs/cgroup/memory.reclaim")
        self.assertGreaterEqual(self.cgroup_value(reserved, "memory.stat", "file"), 39 << 20)
        self.stop("reserved", "exceeding")
        self.machine.wait_until(f"grep -x 0 {UNIT}/memory.low")


if __name__ == "__main__":
    unittest.main(verbosity=2)
