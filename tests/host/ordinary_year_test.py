# SPDX-License-Identifier: Apache-2.0
"""A worker goes through the faults of an ordinary year, under a service and a queue of runs that have no retries.

`health` must name each fault within a minute, and everything must recover without a drover command.
"""
import json
import re
import unittest
from typing import Any

from drover import wait_for
from host_cluster import Cluster, install, shell_job
from host_image import NFS
from machine import Machine, wait
from network_homes import FILE_SERVER, WORKER, add_team

DATA_DISK = """
mkfs.ext4 -q /root/data 1G; mkdir /var/lib/drover
printf '%s\\n' '/root/data /var/lib/drover ext4 loop' '/root/disk /srv/disk ext4 loop' >>/etc/fstab
mount /var/lib/drover; rmdir /var/lib/drover/lost+found"""


class OrdinaryYear(unittest.TestCase):
    def setUp(self) -> None:
        self.server, self.worker = self.enterContext(Machine(NFS)), self.enterContext(Machine(NFS))
        self.server.run(FILE_SERVER + "; mount --bind /export /home")
        self.worker.run(DATA_DISK)
        for machine in (self.server, self.worker):
            install(machine)
        self.worker.run(WORKER.replace("SERVER", self.server.address))
        self.cluster = Cluster(self.server, "-isolation baseline", client=False)
        self.worker.run(re.findall(r"drover cluster join .*", self.cluster.init_output)[-1])
        self.token = add_team(self.cluster, "bob")
        self.runs: list[str] = []
        self.cluster.run_job(shell_job(
            "web", "echo serving; sleep 1d", Networks=[{"DynamicPorts": [{"Label": "http"}]}],
            Services=[{"Name": "web", "PortLabel": "http", "Provider": "nomad"}]))

    def submit(self, script: str = "true") -> str:
        """Queues a run that appends its number and groups to the file `done` in the project."""
        self.runs.append(self.server.run(f"""
            cd /home/bob/project
            DROVER_TOKEN={self.token} DROVER_NAMESPACE=bob drover submit -detach -memory 64 -- \\
                sh -c 'groups=$(id -Gn); {script}; echo {len(self.runs)} $groups >>done'"""))
        return self.runs[-1]

    def statuses(self, run: str) -> list[str]:
        return [one["ClientStatus"] for one in self.cluster.get(f"/v1/job/{run}/allocations?namespace=bob")]

    def critical_problems(self) -> str:
        report: Any = json.loads(self.server.attempt("drover health -json").stdout)
        return " ".join(one["Kind"] for one in report["Problems"] or [] if one["Severity"] == "critical")

    def expect_problem(self, kind: str) -> None:
        wait_for(f"{kind} in `health`", lambda: kind in self.critical_problems(), 60, every=1)

    def expect_recovery(self) -> None:
        """Waits until each run has run once, with its groups, and the service is listed at the worker's address."""
        def finished(run: str) -> bool:
            ended = self.cluster.get(f"/v1/job/{run}?namespace=bob")["Status"] == "dead"
            assert not ended or "complete" in self.statuses(run), self.cluster.cli("runs", "-namespace=bob", run)
            return bool(ended)

        wait("the runs", lambda: all(map(finished, self.runs)))
        self.assertCountEqual(self.server.run("cat /home/bob/project/done").splitlines(),
                              [f"{number} bob lab" for number in range(len(self.runs))])
        wait("the service",
             lambda: [one["Address"] for one in self.cluster.get("/v1/service/web")] == [self.worker.address])
        wait("no problem", lambda: not self.critical_problems())

    def check_late_file_server(self) -> None:
        self.worker.shut_down()
        self.server.run("systemctl stop nfs-server")
        self.submit()
        self.submit()
        self.worker.boot()
        self.worker.wait_until("systemctl is-active drover")
        self.expect_problem("volume-unavailable")
        self.server.run("systemctl start nfs-server")

    def check_failing_directory(self) -> None:
        self.worker.run("cd /var/lib/extrausers; mv passwd saved; mkfifo passwd")
        self.submit()
        self.expect_problem("user-lookup-failing")
        self.submit()
        self.worker.run("cd /var/lib/extrausers; mv saved passwd")

    def check_new_address(self) -> None:
        self.submit("sleep 30")
        self.worker.renumber()
        self.expect_problem("address-gone")
        self.submit()

    def check_default_firewall(self) -> None:
        self.worker.run("iptables -A INPUT ! -i lo -p tcp --syn ! --dport 22 -j DROP")
        self.submit()
        self.assertEqual(self.cluster.log(self.cluster.get("/v1/service/web")[0]["AllocID"])[-1], "serving")

    def check_read_only_disk(self) -> None:
        running = self.submit("touch began; until test -e end; do sleep 1; done")
        self.server.wait_until("test -e /home/bob/project/began")
        self.worker.run("sync; mount -o remount,abort /var/lib/drover")
        self.submit()
        self.expect_problem("state-unwritable")
        self.server.run("touch /home/bob/project/end")
        wait("the exit of the running task", lambda: self.statuses(running) == ["complete"])
        self.worker.run("sync")
        self.worker.cut_power()
        self.worker.boot()

    def test_no_run_fails(self) -> None:
        for check in (self.submit, self.check_late_file_server, self.check_failing_directory, self.check_new_address,
                      self.check_default_firewall, self.check_read_only_disk):
            print(check.__name__, flush=True)
            check()
            self.expect_recovery()


if __name__ == "__main__":
    unittest.main(verbosity=2)
