# SPDX-License-Identifier: Apache-2.0
"""Tests `drover doctor`, and the health of drivers on hosts that lack a cgroup controller."""
import glob
import os
import re
import socket
import subprocess
import types
import unittest
from pathlib import Path
from typing import Any, Sequence

from certificates import certificates, configure
from drover import BUILD, DROVER, Agent, free_ports, job, task, wait_for
from require import require, require_program

NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


def with_mounts(script: str) -> list[str]:
    """Returns a command prefix that first runs the script, in a private mount namespace."""
    return ["unshare", "--mount", "--propagation=private", "sh", "-ec", script + '\nexec "$@"', "sh"]


def without_controllers(folder: str, *names: str) -> list[str]:
    unified = Path("/sys/fs/cgroup/cgroup.controllers")
    if not unified.exists():
        return with_mounts("umount " + " ".join(f"/sys/fs/cgroup/{name}" for name in names))
    Path(folder, "controllers").write_text(" ".join(set(unified.read_text().split()) - set(names)))
    return with_mounts(f"mount --bind {folder}/controllers {unified}")


def append(agent: Any, text: str) -> None:
    with open(agent.config, "a") as file:
        file.write(text + "\n")


class Doctor(unittest.TestCase):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        require_program("runc")

    def agent(self, extra: str = "", drivers: str = "exec,raw_exec", **options: Any) -> Any:
        agent = Agent(extra, **options)
        self.addCleanup(agent.destroy)
        config = Path(agent.config)
        config.write_text(config.read_text().replace("options = {", f'options = {{ "driver.allowlist" = "{drivers}",'))
        return agent

    def doctor(self, agent: Any, code: int, *lines: str, prefix: Sequence[str] = (), program: str = DROVER) -> str:
        """Expects the exit code, a line that starts with each pattern, a fix for each problem, and no leftovers."""
        done = subprocess.run([*prefix, program, "doctor", "-config", agent.config], env=agent.env,
                              capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stderr), (code, ""), done.stdout)
        output = [" ".join(line.split()) for line in done.stdout.splitlines()]
        for pattern in lines:
            self.assertRegex("\n".join(output), "(?m)^" + pattern)
        self.assertEqual(sum(line.startswith(("error ", "warning ")) for line in output),
                         sum(line.startswith("Fix: ") for line in output))
        for place in "/tmp", "/sys/fs/cgroup", "/sys/fs/cgroup/*":
            self.assertEqual(glob.glob(place + "/drover-doctor*"), [])
        return done.stdout

    def test_an_unconfigured_host_is_checked_for_both_roles(self) -> None:
        agent = self.agent()
        Path(agent.config).write_text(f'data_dir = "{agent.data_dir}"\nbind_addr = "127.0.0.1"\n'
                                      'client { options = { "driver.allowlist" = "exec" } }\n')
        self.doctor(agent, 0, "Set it up with `drover cluster init`", "ok ports .*:4647", "ok cgroups",
                    "ok drivers exec: healthy, with /.*runc", "ok tasks exec ran a task")
        self.assertNotRegex(subprocess.check_output("ip link; iptables-save; ls /run", shell=True, text=True),
                            "nomad|probe|DROVER|drover-net")
        self.assertFalse(os.path.exists(agent.data_dir))

    def test_an_invalid_configuration_is_an_error(self) -> None:
        self.doctor(self.agent("server {"), 1, "error config .*agent.hcl")

    def test_a_pure_server_needs_its_ports_but_no_cgroups(self) -> None:
        agent = self.agent(client=False)
        output = self.doctor(agent, 0, "0 errors, 0 warnings", prefix=without_controllers(agent.dir, "cpu"))
        self.assertNotRegex(output, " (cgroups|drivers|cni) ")
        with socket.create_server(("127.0.0.1", agent.rpc)), socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("127.0.0.1", agent.serf))
            self.doctor(agent, 1, "error ports .*ports.rpc", "error ports .*ports.serf", "ok ports .*ports.http")

    def test_a_full_disk_is_an_error(self) -> None:
        agent = self.agent(client=False)
        os.mkdir(agent.data_dir)
        mount = f"mount -t tmpfs -o size=2m tmpfs {agent.data_dir}"
        self.doctor(agent, 0, "ok disk .* 2 MiB free", prefix=with_mounts(mount))
        self.doctor(agent, 1, "error disk .* is full",
                    prefix=with_mounts(f"{mount}; fallocate -l 2m {agent.data_dir}/ballast"))

    def test_configured_servers_are_contacted(self) -> None:
        server = self.agent(client=False)
        up, down = f"127.0.0.1:{server.rpc}", f"127.0.0.1:{free_ports(1)[0]}"
        client = self.agent(server=False, servers=[up, down], drivers="raw_exec")
        with certificates() as folder:
            configure(server, folder, "server")
            configure(client, folder, "client")
        server.start(ready=False)
        wait_for("a leader", lambda: server.get("/v1/status/leader"))
        self.doctor(client, 0, f"ok servers {up}", f"warning servers {down}", "ok certificates CA")
        with certificates() as other_ca:
            configure(client, other_ca, "client")
        self.doctor(client, 1, f"error servers {up}.*certificate")
        peer = self.agent(f'server {{ retry_join = ["127.0.0.1:{server.serf}", "{down}"] }}', client=False)
        self.doctor(peer, 0, f"ok servers 127.0.0.1:{server.serf}", f"warning servers {down}")

    def test_a_running_agent_is_not_disturbed(self) -> None:
        agent = self.agent().start()
        agent.run_job(job("web", [task(Driver="exec", Config={"command": "/bin/sleep", "args": ["86399"]})]))
        agent.wait_running("web", 1)
        wait_for("a healthy agent", lambda: agent.get("/v1/agent/health"))

        def processes() -> Any:
            return agent.wait_processes("^/bin/sleep 86399", 1), [
                (plugin["PID"], plugin["State"]) for plugin in agent.get("/v1/plugins")["Plugins"]
                if plugin["Name"] in ("exec", "raw_exec")]
        before = processes()
        self.doctor(agent, 0, "ok agent running", "ok ports .*in use", "ok drivers exec")
        # The build directory may be in a home directory that other users cannot enter.
        os.chmod(agent.dir, 0o755)
        os.chmod(agent.config, 0o644)
        os.mkdir(agent.dir + "/build")
        self.doctor(agent, 0, "skipped agent", "skipped ports", "skipped cgroups", "skipped drivers exec",
                    prefix=with_mounts(f"mount --bind '{BUILD}' {agent.dir}/build") + NOBODY,
                    program=agent.dir + "/build/bin/drover")
        self.assertEqual(processes(), before)

    def test_a_volume_that_only_the_agent_cannot_use_is_reported(self) -> None:
        agent = self.agent()
        volume = Path(agent.dir, "mount/data")
        volume.mkdir(parents=True)
        append(agent, f'client {{\nhost_volume "data" {{ path = "{volume}" }}\n}}')
        agent.host = types.SimpleNamespace(enter=with_mounts(""))
        agent.start()
        self.doctor(agent, 0, r'\w+ volumes "data" is on')
        subprocess.check_call(["nsenter", f"-t{agent.process.pid}", "-m", "mount", "-ttmpfs", "tmpfs", volume.parent])
        wait_for("the condition", lambda: "volume-unavailable" in agent.cli("health", ok=False).stdout, every=0.2)
        self.doctor(agent, 0, 'warning volumes "data" is unavailable')

    def test_external_plugins_and_state_directories_are_not_used(self) -> None:
        agent = self.agent()
        plugin = Path(agent.data_dir, "plugins", "drover-driver-mine")
        plugin.parent.mkdir(parents=True)
        plugin.write_text(f"#!/bin/sh\ntouch {agent.data_dir}/started\n")
        plugin.chmod(0o755)
        append(agent, 'plugin "mine" {}\nplugin "absent" {}\n'
                      f'plugin "exec" {{\nconfig {{ state_dir = "{agent.data_dir}/exec" }}\n}}')
        self.doctor(agent, 0, "note plugins .*drover-driver-mine", 'warning plugins plugin "absent"', "ok drivers exec")
        self.assertEqual(os.listdir(agent.data_dir), ["plugins"])

    def test_missing_runc_and_cni_plugins(self) -> None:
        agent = self.agent('plugin "exec" {\nconfig { runtime = "no-runc" }\n}', drivers="exec")
        append(agent, f'client {{\ncni_path = "{agent.dir}"\ncni_config_dir = "{agent.dir}"\n}}')
        agent.job_file('{"cniVersion": "1.0.0", "name": "lan", "plugins": [{"type": "macvlan"}]}', "lan.conflist")
        self.doctor(agent, 1, "warning drivers exec: no-runc is not installed.*\nFix: .*apt install runc",
                    "ok bridge nomad", "warning cni network mode cni/lan .*macvlan",
                    "error drivers no driver is healthy")

    def test_a_noexec_mount_is_named(self) -> None:
        agent = self.agent(drivers="raw_exec")
        os.mkdir(agent.data_dir)
        self.doctor(agent, 0, "warning tasks raw_exec .*noexec", f"Fix: .*remount,exec {agent.data_dir}`",
                    prefix=with_mounts(f"mount -t tmpfs -o noexec tmpfs {agent.data_dir}"))

    def test_the_first_error_of_iptables_is_reported(self) -> None:
        agent = self.agent(drivers="raw_exec")
        fake = Path(agent.dir, "sbin/iptables")
        fake.parent.mkdir()
        fake.write_text("#!/bin/sh\necho cannot create the table >&2; exit 4\n")
        fake.chmod(0o755)
        self.doctor(agent, 0, "warning bridge nomad: .*cannot create the table\nFix: .*update-alternatives",
                    prefix=["unshare", "--net", *with_mounts(f"mount --bind {fake.parent} /usr/local/sbin\n"
                                                             "mount -t tmpfs run /run; ip link set lo up")])

    def test_a_blocking_chain_is_named_with_rules_that_work(self) -> None:
        require_program("nft")
        agent = self.agent(drivers="raw_exec")
        table = "ip link set lo up; nft 'table inet own { chain in_transit { type filter hook forward priority 0; " \
                "policy drop; }; }'\n"
        output = self.doctor(agent, 0, "warning bridge nomad: tasks cannot connect", ".*`inet own in_transit`",
                             prefix=["unshare", "--net", *with_mounts(table)])
        fixes = "\n".join(re.findall("nft insert .*", output))
        self.doctor(agent, 0, "ok bridge nomad", prefix=["unshare", "--net", *with_mounts(table + fixes)])

    def test_another_programs_bridge_is_left_alone(self) -> None:
        subprocess.check_call("ip link add nomad up type bridge; ip address add 10.97.0.1/24 dev nomad", shell=True)
        self.addCleanup(subprocess.check_call, ["ip", "link", "delete", "nomad"])
        self.doctor(self.agent(drivers="raw_exec"), 0, "note bridge nomad: not tested")
        self.assertIn("10.97.0.1/24", subprocess.check_output(["ip", "address", "show", "nomad"], text=True))

    def test_gpus(self) -> None:
        agent = self.agent(drivers="raw_exec")
        gpus = Path(agent.dir, "gpus")
        agent.env.update(LD_LIBRARY_PATH=os.path.join(BUILD, "lib/drover/fake-nvml"), DROVER_FAKE_GPUS=str(gpus))
        gpus.write_text("gpu uuid=GPU-0 name=Tesla_T4 minor=0 mib=15360 bus=3\n")
        self.doctor(agent, 0, "ok devices nvidia/gpu/Tesla T4: 1 healthy")
        gpus.write_text("driver error=9\n")
        card = Path(agent.dir, "bus/pci/devices/0000:03:00.0")
        card.mkdir(parents=True)
        (card / "vendor").write_text("0x10de\n")
        (card / "class").write_text("0x030200\n")
        self.doctor(agent, 0, "warning devices nvidia", "GPUs on the PCI bus: 0000:03:00.0\nFix: .*nvidia-smi",
                    prefix=with_mounts(f"mount --bind {agent.dir}/bus /sys/bus"))

    def test_a_missing_controller_is_an_error(self) -> None:
        agent = self.agent()
        self.doctor(agent, 1, "error cgroups the memory cgroup controller", "error drivers exec: cannot start tasks",
                    "ok drivers raw_exec", prefix=without_controllers(agent.dir, "memory"))

    def test_drivers_that_lack_a_controller_are_unhealthy(self) -> None:
        require_program("java")
        require_program("qemu-system-x86_64")
        needs = {"exec": "cpu", "java": "cpu", "qemu": "cpu", "raw_exec": "pids"}
        agent = self.agent(drivers=",".join(needs))
        config = Path(agent.config)
        config.write_text(config.read_text().replace("config {", "config {\npids_limit = 100"))
        agent.host = types.SimpleNamespace(enter=without_controllers(agent.dir, "cpu", "pids"))
        agent.start(ready=False)
        for name, controller in needs.items():
            driver = wait_for(name, lambda: [
                info for node in agent.get("/v1/nodes") for key, info in (node["Drivers"] or {}).items()
                if key == name and info["Detected"]])[0]
            with self.subTest(name):
                self.assertFalse(driver["Healthy"])
                self.assertIn(f"the {controller} cgroup controller is not", driver["HealthDescription"])
                wait_for("a warning", lambda: f"driver is unhealthy: driver={name}" in agent.log())


if __name__ == "__main__":
    unittest.main()
