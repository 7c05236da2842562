# SPDX-License-Identifier: Apache-2.0
"""A machine that was set up by the manual keeps its cluster and its jobs through a reboot and a power cut."""
import http.client
import unittest
from contextlib import closing

from host_cluster import Cluster, install, shell_job
from machine import Machine, wait

BOOT_ID = "/proc/sys/kernel/random/boot_id"
PORT = 8080
NETWORK = {"Mode": "bridge", "ReservedPorts": [{"Label": "http", "Value": PORT, "To": 8000}]}
WEB_SERVER = f"""
trap 'sleep 1; echo stopped; exit' USR1
cat {BOOT_ID} > /local/index.html
echo started
busybox httpd -f -p 8000 -h /local & wait
"""


def wait_until_served(machine: Machine) -> str:
    """Waits until the published port leads to a task that started since the last boot, and returns the boot ID."""
    def page() -> str:
        with closing(http.client.HTTPConnection(machine.address, PORT, timeout=5)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read().decode().strip()

    boot = machine.run(f"cat {BOOT_ID}")
    wait("the web server", lambda: page() == boot)
    return boot


def run_with_artifact(machine: Machine, cluster: Cluster) -> str:
    """Starts a task with an archive as its artifact, and returns its allocation's ID."""
    machine.run("mkdir -p /srv/files; cd /srv/files; seq 3 | split -l1; tar cf ../files.tar .; sync")
    job = shell_job("reader", "exec sleep 1000", "raw_exec")
    job["TaskGroups"][0]["Tasks"][0]["Artifacts"] = [
        {"GetterSource": "http://127.0.0.1:8001/files.tar", "RelativeDest": "../alloc/data/files"}]
    return cluster.run_job(job)


class Power(unittest.TestCase):
    def test_jobs_return_after_a_reboot_and_a_power_cut(self) -> None:
        with Machine() as machine:
            self.assertEqual(machine.run("findmnt -rn -t cgroup,cgroup2 -o FSTYPE,TARGET"), "cgroup2 /sys/fs/cgroup")
            install(machine)
            self.assertEqual(machine.attempt("systemctl is-active drover").stdout, "inactive\n")
            machine.write("/etc/drover.d/raw_exec.hcl", 'plugin "raw_exec" { config { enabled = true } }')
            cluster = Cluster(machine)
            once = cluster.run_job(shell_job("once", "echo ran >> /root/runs", "raw_exec", kind="batch"), "complete")
            web = cluster.run_job(shell_job("web", WEB_SERVER, Networks=[NETWORK]))
            first_boot = wait_until_served(machine)

            machine.reboot()
            self.assertNotEqual(wait_until_served(machine), first_boot)
            wait("an orderly stop in the log", lambda: cluster.log(web) == ["started", "stopped", "started"])

            cluster.cli("var", "put", "last", "write=acknowledged")
            machine.run("sysctl vm.dirty_writeback_centisecs=0; systemd-run busybox httpd -f -p 8001 -h /srv")
            reader = run_with_artifact(machine, cluster)
            # With periodic writeback off, this file shows that the power cut loses data that was not synced.
            machine.run("echo data > unsynced")
            machine.cut_power()
            machine.boot()
            machine.run("test ! -s unsynced")
            machine.run(f"diff -r /srv/files /var/lib/drover/alloc/{reader}/alloc/data/files")
            wait_until_served(machine)
            wait("a restart by the policy", lambda: cluster.task_state(web)["Restarts"] == 1)
            self.assertEqual(cluster.get("/v1/var/last")["Items"], {"write": "acknowledged"})
            self.assertCountEqual([one["ID"] for one in cluster.get("/v1/allocations")], [once, web, reader])
            self.assertEqual(machine.run("cat runs"), "ran")


if __name__ == "__main__":
    unittest.main(verbosity=2)
