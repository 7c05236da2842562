# SPDX-License-Identifier: Apache-2.0
"""A machine's shutdown stops tasks in the usual order and before their mounts go, and only interrupts them: with a
running agent, with a stopped one, and with one that cannot start."""
import unittest
from typing import Any

from drover import job, task
from host_cluster import Cluster, install
from machine import Machine, wait

CONFIG = """plugin "raw_exec" { config { enabled = true } }
client { host_volume "data" { path = "/srv/volume" } }
"""
# The volume's mount is optional for the boot, and comes late.
MOUNT = """mkdir -p /srv/disk /srv/volume
echo /srv/disk /srv/volume none bind,nofail,x-systemd.requires=late.service >> /etc/fstab
systemctl daemon-reload"""
LATE_UNIT = """[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until systemctl show -p ActiveState drover | grep -q =activ; do sleep 1; done; sleep 5'
"""
IS_MOUNTED = "mountpoint -q /srv/volume"
NO_RETRY = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}


def script(name: str, text: str, **more: Any) -> Any:
    """Returns a task that can append a line to its job's file on the volume with `say`."""
    prelude = 'say() { echo "$@" >> /srv/volume/$NOMAD_JOB_ID; }\n'
    return task(name, command="/bin/sh", args=["-c", prelude + text], KillSignal="SIGUSR1", KillTimeout=30 * 10**9,
                **more)


def until_signal(name: str, on_signal: str = ":", **more: Any) -> Any:
    """Returns a task that first waits for the mount: it declares no volume, so a boot can start it earlier."""
    return script(name, f"until {IS_MOUNTED}; do sleep 0.2; done\n"
                        f"trap '{on_signal}; say {name} stopped; exit 0' USR1 TERM\nsay {name} started\n"
                        "while :; do sleep 3600 & wait; done", **more)


class Shutdown(unittest.TestCase):
    def lines(self, job_id: str) -> list[str]:
        return self.machine.run(f"cat /srv/disk/{job_id} || :").splitlines()

    def wait_for_boot(self, boots: int) -> None:
        for job_id, name in (("web", "main"), ("work", "t")):
            wait(f"start {boots} of {job_id}", lambda: self.lines(job_id).count(f"{name} started") == boots)
        self.assertEqual(self.cluster.get(f"/v1/allocation/{self.work}")["TaskStates"]["t"]["Restarts"], 0)

    def assert_orderly_reboot(self, boots: int) -> None:
        self.machine.reboot()
        self.wait_for_boot(boots)
        lines = self.lines("web")[-5:]
        self.assertEqual(lines[:3], ["main stopped", "proxy stopped", "cleaned up"])
        self.assertCountEqual(lines[3:], ["proxy started", "main started"])

    def test_reboots(self) -> None:
        with Machine() as self.machine:
            machine = self.machine
            install(machine)
            machine.write("/etc/drover.d/tasks.hcl", CONFIG)
            machine.write("/etc/systemd/system/late.service", LATE_UNIT)
            machine.run(MOUNT)
            cluster = self.cluster = Cluster(machine)
            machine.wait_until(IS_MOUNTED)  # the agent asks for the mount, but does not wait for it
            cluster.run_job(job("web", [
                until_signal("main", "sleep 2", ShutdownDelay=10**9),
                until_signal("proxy", Lifecycle={"Hook": "prestart", "Sidecar": True}),
                script("tidy", "say cleaned up", Lifecycle={"Hook": "poststop"})], **NO_RETRY))
            self.work = cluster.run_job(job("work", [until_signal("t")], kind="batch", **NO_RETRY))
            self.wait_for_boot(1)
            self.assert_orderly_reboot(2)

            self.stop_agent_and_finish_a_job("first")
            self.assert_orderly_reboot(3)

            self.stop_agent_and_finish_a_job("second")
            # The file lasts until the reboot.
            machine.run("echo 'regon = 1' > /run/broken.hcl; mount --bind /run/broken.hcl /etc/drover.d/tasks.hcl")
            machine.reboot()
            self.wait_for_boot(4)
            self.assertEqual(self.lines("work")[-2:], ["t stopped", "t started"])
            events = [event["Type"] for event in cluster.task_state(self.work)["Events"]]
            self.assertIn("Interrupted", events)
            for name in ("first", "second"):
                wait(f"the end of {name}", lambda: cluster.get(f"/v1/job/{name}")["Status"] == "dead")
                self.assertEqual(self.lines(name), ["waiting", "finished"])
            self.assertEqual(len(cluster.get("/v1/allocations")), 4)

    def stop_agent_and_finish_a_job(self, name: str) -> None:
        text = f"mkfifo /run/{name}; say waiting; cat /run/{name}; say finished"
        self.cluster.run_job(job(name, [script("t", text)], kind="batch", **NO_RETRY))
        wait("the task", lambda: self.lines(name))
        self.machine.run(f"systemctl stop drover; : > /run/{name}")
        self.machine.wait_until(f"! pgrep -f '^/bin/sh -c .*[c]at /run/{name}'")
        self.machine.run("sleep 2")  # an exit status is synced a second after the exit


if __name__ == "__main__":
    unittest.main(verbosity=2)
