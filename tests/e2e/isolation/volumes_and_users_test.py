# SPDX-License-Identifier: Apache-2.0
"""Host volumes that hang or change, and the users that work in them. tests/host has the same with NFS and autofs."""
import contextlib
import os
import subprocess
import unittest
from pathlib import Path
from typing import Any, BinaryIO, Iterator

from drover import job, wait_for
from two_teams import SharedNode, Team, TeamTest, shared_node

VOLUME, LOCAL_DISK = "/run/scratch", "/run/local"


class NodeTest(TeamTest):
    drivers: tuple[str, ...] = ("exec", "oci")
    node: SharedNode

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(shared_node(cls.drivers))
        for name, path in (("scratch", VOLUME), ("local", LOCAL_DISK)):
            cls.node.client.machine.ok(f"sh -c 'mkdir {path} && mount -t tmpfs disk {path}'")
            cls.node.client.add_config('client {\n host_volume "%s" { path = "%s" }\n}' % (name, path))
        cls.node.client.add_config('client {\n host_volumes_dir = "%s/dynamic"\n gc_interval = "2s"\n}' % VOLUME)
        cls.restart_agent()

    @classmethod
    def restart_agent(cls) -> None:
        cls.node.client.kill9()
        cls.node.client.start()

    def mounting(self, driver: str, script: str = "", source: str = "scratch", **task: Any) -> tuple[Any, Any]:
        """Returns a task that has the volume at /v, and its group's settings."""
        mounts = {"VolumeMounts": [{"Volume": "v", "Destination": "/v"}]}
        return (self.node.script_task(driver, script) | mounts | task,
                {"Volumes": {"v": {"Name": "v", "Type": "host", "Source": source}}})

    def start(self, team: Team, name: str, driver: str, script: str = "", **more: Any) -> str:
        task, group = self.mounting(driver, script, **more)
        return team.run(name, task, **group)

    def health(self) -> str:
        return str(self.node.agent.cli("health", ok=False).stdout)

    def has_condition(self, name: str) -> bool:
        node = self.node.agent.get("/v1/node/" + self.node.agent.get("/v1/nodes")[0]["ID"])
        return f"unique.condition.{name}" in node["Attributes"]

    @contextlib.contextmanager
    def hung(self, path: str) -> Iterator[BinaryIO]:
        """Mounts a FUSE file system whose server never responds. It returns errors once the result is closed."""
        machine = self.node.client.machine
        with open("/dev/fuse", "r+b", buffering=0) as device:
            subprocess.run([*machine.enter, "mount", "-i", "-c", "-t", "fuse", "-o",
                            "fd=0,rootmode=40000,user_id=0,group_id=0,allow_other", "hung", path],
                           stdin=device, check=True)
            try:
                yield device
            finally:
                machine.ok(f"umount -i -c -l {path}")

    def add_directory(self) -> Path:
        """Gives the node the NSS module of fake_directory.c, and returns its /etc."""
        etc: Path = self.node.client.machine.root / "etc"
        subprocess.run(["cc", "-shared", "-fPIC", "-Wl,-soname,libnss_fake.so.2", "-o", etc / "libnss_fake.so.2",
                        Path(__file__).with_name("fake_directory.c")], check=True)
        for name, text in (("ld.so.preload", "/etc/libnss_fake.so.2\n"),
                           ("nsswitch.conf", "passwd: files fake\ngroup: files fake\n")):
            (etc / name).write_text(text)
            self.addCleanup((etc / name).unlink)
        return etc


class Quick(NodeTest):
    def test_a_task_waits_for_its_file_system_or_for_the_operator(self) -> None:
        team, machine = Team(self.node.agent, "db"), self.node.client.machine
        alloc = self.start(team, "db", "exec", "touch /v/database")
        team.wait_output(alloc)
        machine.ok(f"mount -t tmpfs other {VOLUME}")
        team.cli("alloc", "restart", alloc)
        reason = f"expected tmpfs disk at {VOLUME}, found tmpfs other"
        wait_for("the event", lambda: f'Waiting for host volume "scratch": {reason}' in team.events(alloc))
        wait_for("the problem", lambda: reason in " ".join(self.health().split()), every=0.2)
        task, group = self.mounting("exec")
        self.assertIn("host volume unavailable", team.placement_failure("second", task, **group))
        self.assertEqual(os.listdir(machine.path(VOLUME)), [])
        self.node.agent.cli("node", "volume", "accept", "-node-id", team.alloc(alloc)["NodeID"], "scratch")
        wait_for("the start", machine.path(VOLUME + "/database").exists)
        wait_for("the placement", lambda: team.allocs("second"))

    def test_a_new_scratch_disk_is_accepted_if_only_batch_jobs_used_it(self) -> None:
        machine = self.node.client.machine
        task, group = self.mounting("exec", "touch /v/result; exit", source="local")

        def run(name: str) -> None:
            self.node.agent.run_job(job(name, [task], kind="batch", **group))
            wait_for("the result", machine.path(LOCAL_DISK + "/result").exists)

        run("before")
        machine.ok(f"mount -t tmpfs formatted {LOCAL_DISK}")
        run("after")
        wait_for("the warning", lambda: self.has_condition("volume-replaced.local"))

    def test_a_task_waits_for_its_working_directory(self) -> None:
        team, below = Team(self.node.agent, "remote"), VOLUME + "/remote"
        self.node.client.machine.ok(f"mkdir {below}")
        task, group = self.mounting("exec", "pwd")
        task["Config"]["work_dir"] = "/v/remote"
        with self.hung(below) as server:
            server.close()
            alloc = team.run("remote", task, **group)
            wait_for("the event", lambda: "Transport" in team.events(alloc) or team.task_state(alloc).get("Failed"))
            self.assertIn(f'Waiting for host volume "scratch": {below}: Transport endpoint', team.events(alloc))
        self.assertIn("/v/remote\n", team.wait_output(alloc))

    def test_a_task_waits_for_the_user_database(self) -> None:
        team, etc = Team(self.node.agent, "directory"), self.add_directory()

        def start(name: str, user: str, driver: str = "exec") -> str:
            return team.run(name, self.node.script_task(driver, "echo $HOME $(id -G | wc -w)") | {"User": user})

        def await_event(alloc: str, text: str) -> None:
            wait_for(text, lambda: text in team.events(alloc) or team.task_state(alloc).get("Failed"))
            self.assertIn(f"user database: {text}", team.events(alloc))

        (etc / "fake-groups-down").touch()
        (etc / "fake-users-down").touch()
        named, numeric = start("named", "carol"), start("numeric", "2001:2001")
        for alloc in (start("local", "nobody"), start("image", "4242", "oci")):
            team.wait_output(alloc)
        await_event(named, 'cannot look up user "carol": Connection refused')
        await_event(numeric, 'cannot look up user "2001": Connection refused')
        wait_for("the condition", lambda: self.has_condition("user-lookup-failing.carol"))
        (etc / "fake-users-down").unlink()
        await_event(numeric, 'cannot look up the groups of user "carol"')
        (etc / "fake-groups-down").unlink()
        for alloc in (named, numeric):
            self.assertIn("/home/carol 121\n", team.wait_output(alloc))
        wait_for("the condition's end", lambda: not self.has_condition("user-lookup-failing.carol"))

        (etc / "fake-empty").touch()
        team.cli("alloc", "restart", numeric)
        await_event(numeric, 'user "2001:2001" existed')
        (etc / "fake-empty").unlink()
        for name in ("named", "numeric", "local", "image"):
            team.cli("job", "stop", "-detach", name)

    def test_a_restricted_root_leaves_no_setuid_file_or_device(self) -> None:
        team = Team(self.node.agent, "confined", "-isolation", "restricted")
        private = self.node.client.machine.path(VOLUME + "/private")
        private.mkdir(0o700)
        script = "cd /v/private; touch f; chmod 750 f; chmod 4755 f; mknod n c 1 3; grep filters /proc/self/status"
        alloc = self.start(team, "root", "oci", script)
        for output in (team.wait_output(alloc), team.shell(alloc, script)):
            self.assertNotRegex(output, r"Seccomp_filters:\s[01]\n")  # the second one covers fchmodat2
        self.assertEqual({path.name: oct(path.stat().st_mode) for path in private.iterdir()}, {"f": "0o100750"})


class Slow(NodeTest):
    drivers = ("exec", "oci", "docker")

    def test_a_task_starts_without_the_group_names_that_are_slow(self) -> None:
        team = Team(self.node.agent, "slow")
        (self.add_directory() / "fake-slow").touch()
        alloc = team.run("slow", self.node.script_task("exec", "echo in $(id -G | wc -w)") | {"User": "carol"})
        self.assertIn("in 121\n", team.wait_output(alloc))

    def test_a_hung_volume_delays_only_its_own_tasks(self) -> None:
        red, blue = Team(self.node.agent, "red"), Team(self.node.agent, "blue")
        running = self.start(red, "running", "exec")
        red.wait_output(running)
        task, group = self.mounting("exec")
        with self.hung(VOLUME):
            waiting = red.run("array", task, Count=20, **group)
            for driver in ("exec", "oci"):
                blue.wait_output(blue.run(driver, self.node.script_task(driver, "")))
            self.restart_agent()
            blue.wait_output(blue.run("later", self.node.script_task("exec", "")))
            self.assertIn('"scratch" is unavailable', self.node.client.cli("doctor", ok=False).stdout)
            wait_for("the event", lambda: f'"scratch": {VOLUME}: no response' in red.events(waiting))
            self.node.agent.run_job(job("batch", [task], kind="batch", **group))
            wait_for("the reason", lambda: "waiting for a host volume" in str(self.node.agent.get("/v1/queue")))
            red.cli("alloc", "stop", "-detach", waiting)
            wait_for("the stop", lambda: red.alloc(waiting)["ClientStatus"] == "complete")
        wait_for("all tasks", lambda: [one["ClientStatus"] for one in red.allocs("array")].count("running") == 20)
        self.assertEqual((red.task_state(running)["State"], red.task_state(running)["Restarts"]), ("running", 0))
        red.cli("job", "stop", "-detach", "array")

    def test_volume_commands_spare_missing_disks_and_nested_volumes(self) -> None:
        agent, machine = self.node.agent, self.node.client.machine

        def write(verb: str, **fields: str) -> Any:
            path = "/v1/volume/host/" + agent.put("/v1/volume/host/" + verb, {"Volume": fields})["Volume"]["ID"]
            wait_for("the node", lambda: agent.get(path)["State"] != "pending")
            return agent.get(path)

        def delete(volume: Any) -> str:
            return str(agent.cli("volume", "delete", "-type", "host", volume["ID"], ok=False).stderr)

        outer = write("create", Name="outer")
        machine.ok(f"mount -t tmpfs bare {VOLUME}")
        try:
            for error in (write("create", Name="outer", ID=outer["ID"]), write("create", Name="new"), delete(outer)):
                self.assertIn("found tmpfs bare", str(error))
            self.assertEqual(os.listdir(machine.path(VOLUME)), [])
        finally:
            machine.ok(f"umount {VOLUME}")
        wait_for("its return", lambda: agent.get("/v1/volume/host/" + outer["ID"])["State"] == "ready", every=0.2)
        machine.ok(f"mkdir {outer['HostPath']}/in")
        inner = write("register", Name="inner", NodeID=outer["NodeID"], HostPath=outer["HostPath"] + "/in")
        self.assertIn("contains the host volume " + inner["ID"], delete(outer))
        self.assertEqual((delete(inner), delete(outer)), ("", ""))
        self.assertFalse(machine.path(outer["HostPath"]).exists())

    def test_starts_that_hang_in_the_driver_end_by_force(self) -> None:
        team = Team(self.node.agent, "stuck")
        self.node.client.machine.ok(f"mkdir {VOLUME}/below")
        task, group = self.mounting("exec")
        task["Config"]["command"] = "/v/below/program"
        with self.hung(VOLUME + "/below"):  # which the probe does not see
            team.run("array", task, Count=20, **group)
            team.wait_output(team.run("other", self.node.script_task("exec", "")))
            team.cli("job", "stop", "-detach", "array")
            for alloc in team.allocs("array"):
                team.cli("alloc", "stop", "-force", "-detach", alloc["ID"], ok=False)
            wait_for("the end", lambda: {one["ClientStatus"] for one in team.allocs("array")} == {"complete"})
            wait_for("the report", lambda: "its start is blocked" in " ".join(self.health().split()), every=0.5)

    def test_mapped_users_work_with_every_driver_and_level(self) -> None:
        agent, etc = self.node.agent, self.node.client.machine.root / "etc"
        with open(etc / "passwd", "a") as passwd, open(etc / "group", "a") as group:
            passwd.write("carol:x:1234567:100::/v/carol:/bin/sh\n")
            group.write("lab:x:7654321:carol\nbackups:x:77:carol\n")
        for level, drivers in (("baseline", self.drivers), ("restricted", ("exec", "oci"))):
            team = Team(agent, level, "-isolation", level)
            team.token = agent.put("/v1/acl/token", {"Name": level, "Type": "client", "Policies": [level]})["SecretID"]
            agent.put("/v1/namespace", {"Name": level, "Runs": {"Users": {level: "1234567:100"}}})
            for driver in drivers:
                with self.subTest(level=level, driver=driver):
                    script = f"echo $(whoami) $HOME $(id -G) | tee /local/id /v/{level}-{driver}"
                    alloc = self.start(team, driver, driver, script)
                    self.assertIn("carol /v/carol 100 7654321\n", team.wait_output(alloc))
                    self.assertEqual(team.shell(alloc, "head -c2 /secrets/nomad_token; head -c5 /local/id"), "eycarol")
                    written = self.node.client.machine.path(f"{VOLUME}/{level}-{driver}").stat()
                    self.assertEqual((written.st_uid, written.st_gid), (1234567, 100))

    def test_an_images_user_can_write_to_a_new_volume(self) -> None:
        agent = self.node.agent
        for level, driver, user in (("baseline", "docker", "999"), ("restricted", "oci", "redis")):
            team = Team(agent, driver, "-isolation", level)
            team.token = agent.token
            team.request("PUT", "/v1/volume/host/create", {"Volume": {"Name": driver, "PluginID": "mkdir"}})
            alloc = self.start(team, "new", driver, "touch /v/f && echo $(id -u) wrote", source=driver, User=user)
            self.assertIn("999 wrote", team.wait_output(alloc))


if __name__ == "__main__":
    unittest.main(verbosity=2)
