# SPDX-License-Identifier: Apache-2.0
"""The package's systemd unit. However the agent is restarted, stopped or killed, a task keeps its PID and its output.
Only a purge or a shutdown of the machine ends it."""
import json
import re
import unittest
import uuid

from host_cluster import Cluster, install, shell_job
from machine import GATEWAY, Machine, wait

# Uses Bash's timed read as a sleep, since starting processes is slow in the machine.
COUNTER = """mkfifo /local/idle
exec bash -c 'trap exit USR1; i=0; while :; do echo $((i++)); read -t 0.1; done' counter <> /local/idle"""
NETWORK = {"Mode": "bridge", "ReservedPorts": [{"Label": "http", "Value": 8080}]}
NEIGHBOUR = "/sys/fs/cgroup/batch/other"  # another program's cgroup, which a purge must spare
FIND_COUNTER = "pgrep --oldest -f '^bash .* counter$'"
SLOW_TO_STOP = "trap 'sleep 2; echo done in time; exit' USR1; echo up; sleep 3600 & wait"
LOG = "/var/lib/drover/alloc/*/alloc/logs/t.stdout.0"
# At a shutdown, this unit stops after the agent and before systemd kills the remaining processes.
WITNESS_UNIT = """[Unit]
Before=drover.service
[Service]
RemainAfterExit=yes
ExecStop=/bin/sh /root/witness
"""
# The stop commands of drover-tasks.service run at the same time. They are recognized by their argument, because a
# process's name changes while systemd starts it.
LEFT = "pgrep -af 'drover-|sleep 3600' | grep -vF /var/lib/drover-tasks"
WITNESS = f"""echo "<2>left: [$({LEFT})], last line: [$(tail -n 1 {LOG})]" > /dev/kmsg"""


class ServiceUnit(unittest.TestCase):
    def test_from_installation_to_shutdown(self) -> None:
        with Machine() as self.machine:
            install(self.machine)
            self.assertEqual(self.machine.run("grep -lF .debug_info /usr/lib/drover/*.so* || true"), "")
            self.cluster = Cluster(self.machine)
            for step in (self.check_order, self.submit, self.restart, self.upgrade, self.kill, self.reload,
                         self.stop_and_start, self.break_config, self.stop_job, self.remove_and_purge,
                         self.start_without_an_address, self.power_off):
                print(step.__name__, flush=True)
                step()

    def agent_pid(self) -> str:
        return self.machine.run("systemctl show -p MainPID --value drover")

    def task_and_plugin(self) -> str:
        return self.machine.run(f"{FIND_COUNTER}; pgrep --oldest -f '^[^ ]*drover-driver-exec'")

    def wait_for_new_agent(self, old: str) -> None:
        wait("a new agent", lambda: self.agent_pid() not in ("0", old))
        wait("a ready node", lambda: "ready" in self.cluster.cli("node", "status"))

    def assert_task_undisturbed(self) -> None:
        seen = len(wait("the task's output", lambda: self.cluster.log(self.alloc)))
        wait("more output", lambda: len(self.cluster.log(self.alloc)) > seen)
        lines = self.cluster.log(self.alloc)
        self.assertEqual(lines, [str(number) for number in range(len(lines))])
        self.assertEqual(self.task_and_plugin(), self.pids)
        self.assertEqual(self.cluster.task_state(self.alloc)["Restarts"], 0)

    def check_order(self) -> None:
        for unit in ("drover", "drover-tasks"):
            after = self.machine.run(f"systemctl show -p After --value {unit}").split()
            self.assertLessEqual({"autofs.service", "nss-user-lookup.target"}, set(after))

    def submit(self) -> None:
        self.job = str(uuid.uuid4())
        self.alloc = self.cluster.run_job(shell_job(self.job, COUNTER, Networks=[NETWORK]))
        self.machine.wait_until(FIND_COUNTER)
        self.pids = self.task_and_plugin()
        self.assert_task_undisturbed()

    def restart(self) -> None:
        agent = self.agent_pid()
        self.machine.run("systemctl restart drover")
        self.wait_for_new_agent(agent)
        self.assert_task_undisturbed()

    def upgrade(self) -> None:
        agent = self.agent_pid()
        self.machine.run("/var/lib/dpkg/info/drover.postinst configure 0.2.0")
        self.wait_for_new_agent(agent)
        self.assert_task_undisturbed()
        self.assertEqual(self.machine.run("journalctl -q -u drover -p warning"), "")

    def kill(self) -> None:
        agent = self.agent_pid()
        self.machine.run("systemctl kill --kill-whom=main --signal=KILL drover")
        self.wait_for_new_agent(agent)
        self.assert_task_undisturbed()

    def reload(self) -> None:
        self.machine.run("systemctl daemon-reload; systemctl reload drover")
        self.assert_task_undisturbed()

    def stop_and_start(self) -> None:
        agent = self.agent_pid()
        self.machine.run(f"systemctl stop drover; test ! -d /proc/{agent}")
        self.assertEqual(self.machine.attempt("systemctl is-active drover").stdout, "inactive\n")
        self.assertEqual(self.task_and_plugin(), self.pids)
        self.machine.run("systemctl start drover")
        self.wait_for_new_agent(agent)
        self.assert_task_undisturbed()

    def break_config(self) -> None:
        self.machine.write("/etc/drover.d/broken.hcl", 'regon = "x"')
        self.machine.run("! systemctl restart drover")
        self.assertEqual(self.task_and_plugin(), self.pids)
        self.machine.wait_until("journalctl -u drover -p err -o cat | grep regon")
        # `start` could join an automatic restart that has already read the file.
        self.machine.run("systemctl stop drover; rm /etc/drover.d/broken.hcl; systemctl start drover")
        self.assertIn("ready", self.cluster.cli("node", "status"))  # at once, because the start has finished
        self.assert_task_undisturbed()

    def stop_job(self) -> None:
        self.cluster.cli("job", "stop", "-detach", "-purge", self.job)
        self.machine.wait_until(f"! {FIND_COUNTER}")

    def remove_and_purge(self) -> None:
        self.machine.write("/etc/drover.d/parent.hcl", 'client { cgroup_parent = "batch" }')
        self.machine.run("systemctl restart drover")
        self.submit()
        self.machine.run(f"mkdir {NEIGHBOUR}; setsid sleep 9999 &> /dev/null < /dev/null &\n"
                         f"echo $! > {NEIGHBOUR}/cgroup.procs")
        self.machine.run("/var/lib/dpkg/info/drover.prerm remove")
        self.assertEqual(self.agent_pid(), "0")
        self.machine.run("/var/lib/dpkg/info/drover.postinst configure 0.2.0")
        self.wait_for_new_agent("0")
        self.assert_task_undisturbed()
        self.assertIn("apt purge drover", self.machine.run("dpkg --remove drover"))
        self.assertEqual(self.task_and_plugin(), self.pids)
        self.machine.run("dpkg --purge drover")
        self.assertNotRegex(self.machine.run("ps -e -ww -o args"), "drover-| counter")
        self.machine.run(f"rm /etc/drover.d/parent.hcl; rmdir /etc/drover.d; kill $(cat {NEIGHBOUR}/cgroup.procs)")
        self.machine.wait_until(f"rmdir {NEIGHBOUR} /sys/fs/cgroup/batch")
        left = self.machine.run("iptables-save; ip link; findmnt -rn; systemctl list-units --no-legend\n"
                                "find /sys/fs/cgroup /run /var/lib /usr/libexec /root/.config -maxdepth 2\n"
                                "find /etc/systemd/system")
        self.assertEqual([line for line in left.splitlines() if re.search("(?i)drover|nomad|/batch", line)], [])

    def start_without_an_address(self) -> None:
        """Uses the container image's configuration, which leaves it to the agent to find its address."""
        machine = self.machine
        install(machine)
        machine.run("cp /usr/share/drover/container.hcl /etc/drover.d/agent.hcl")
        # One script, because the machine is unreachable meanwhile. Each automatic restart clears the status.
        output = machine.run(f"""
            systemctl mask --now systemd-networkd.socket systemd-networkd systemd-networkd-wait-online
            ip -4 address flush dev {machine.interface}
            {{
                systemctl start drover || echo the start failed
                for _ in $(seq 100); do systemctl status drover | grep 'Status: .*IPv4 address' && break; done
            }} &> output || :
            ip address add {machine.address}/24 dev {machine.interface}
            ip route add default via {GATEWAY}
            cat output""")
        self.assertRegex(output, "the start failed\n *Status: .*IPv4 address")
        machine.wait_until("drover node status | grep ready")

    def power_off(self) -> None:
        self.machine.write("/root/witness", WITNESS)
        self.machine.write("/etc/systemd/system/witness.service", WITNESS_UNIT)
        self.machine.run("systemctl start witness")
        self.machine.run("drover job run -detach -json -", json.dumps({"Job": shell_job("last", SLOW_TO_STOP)}))
        self.machine.wait_until(f"grep up {LOG}")
        self.machine.shut_down()
        self.assertIn("left: [], last line: [done in time]", self.machine.console())


if __name__ == "__main__":
    unittest.main(verbosity=2)
