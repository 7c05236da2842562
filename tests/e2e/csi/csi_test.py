# SPDX-License-Identifier: Apache-2.0
"""CSI with real agents and mounts. A test fails if the plugin (plugin/) records a call that violates the spec."""
import contextlib
import glob
import http.client
import json
import os
import signal
import subprocess
import tarfile
import unittest
from io import BytesIO
from typing import Any, Callable
from urllib.request import urlopen

from storage import Storage, program, user, volume_file
from dockerd import Dockerd, busybox_root, missing
from drover import Agent, ApiError, Failure, wait_for
from require import require

ONCE: dict[str, Any] = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"},
                        "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
MANY = "multi-node-multi-writer"
INVALID, ABORTED, INTERNAL = 3, 10, 13  # gRPC status codes


class WithStorage(unittest.TestCase):
    def setUp(self) -> None:
        self.storage = Storage()
        self.addCleanup(self.storage.destroy)

    def tearDown(self) -> None:
        self.assertEqual(self.storage.read("faults"), "")

    def make(self, extra: str = "", **how: Any) -> Any:
        agent = Agent('log_level = "DEBUG"\n' + extra, **how)
        self.addCleanup(agent.destroy)
        return agent

    def create(self, name: str, more: str = "", **how: str) -> str:
        return str(self.agent.cli("volume", "create", "-", stdin=volume_file(name, more, **how)).stdout)

    def refusal(self, *args: str, stdin: str | None = None) -> str:
        done = self.agent.cli(*args, ok=False, stdin=stdin)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return str(done.stderr)

    def events(self, name: str) -> str:
        return "\n".join(event["DisplayMessage"] for alloc in self.agent.allocs(name)
                         for state in (alloc["TaskStates"] or {}).values() for event in state["Events"])

    def wait_event(self, name: str, text: str) -> None:
        try:
            wait_for(text, lambda: text in self.events(name))
        except Failure as failure:
            raise Failure(f"{failure}\n{self.events(name)}") from None

    def is_free(self, volume: str) -> bool:
        found = self.agent.get(f"/v1/volume/csi/{volume}")
        return not (found["ReadAllocs"] or found["WriteAllocs"] or found.get("AttachedTo"))

    def stop(self, name: str, volume: str) -> None:
        self.agent.delete(f"/v1/job/{name}")
        wait_for("the volume is free", lambda: self.is_free(volume))

    agent: Any


class OneNode(WithStorage):
    def setUp(self) -> None:
        super().setUp()
        self.agent = self.make('name = "one"').start()

    def test_volume_lifecycle(self) -> None:
        agent, storage = self.agent, self.storage
        self.assertIn('no node runs a controller of plugin "dirs"',
                      self.refusal("volume", "create", "-", stdin=volume_file("db")))
        storage.run(agent)
        self.assertRegex(agent.cli("plugin", "status", "-type", "csi").stdout, r"dirs +dirs.drover.test +1/1 +1/1")
        self.assertRegex(agent.cli("plugin", "status", "-verbose", "dirs").stdout, r"node +host=one,zone=a +healthy")
        # A job may be registered before its volume exists.
        answer = agent.put("/v1/jobs", {"Job": user("db", "db", "echo kept >> /data/file; sleep 3600")})
        self.assertIn('there is no CSI volume "db"', answer["Warnings"])
        self.assertEqual(self.create("db", 'capacity_min = "1MiB"'), "Created external volume vol-db with ID db\n")
        alloc, = agent.wait_running("db", 1)
        wait_for("its data", lambda: storage.read("volumes/vol-db/data/file") == "kept\n")
        self.assertEqual(storage.read("volumes/vol-db/staged/one"), "ext4 password=hunter2")
        status = agent.cli("volume", "status", "db").stdout
        for text in (r"Capacity += 1.0 MiB", r"Schedulable += true", r"Access Mode += single-node-writer",
                     r"attached", alloc["ID"][:8]):
            self.assertRegex(status, text)
        self.assertRegex(agent.cli("node", "status", "-self").stdout, r"CSI Volumes += db")
        self.assertIn("is in use by 1 allocation: ", self.refusal("volume", "delete", "db"))
        self.assertIn("stop it first", self.refusal("volume", "detach", "db", alloc["NodeID"][:8]))

        self.create("db", 'capacity_min = "2MiB"')
        self.assertEqual(storage.read("volumes/vol-db/grown"), str(2 << 20))
        self.assertIn("it cannot shrink",
                      self.refusal("volume", "create", "-", stdin=volume_file("db", 'capacity_max = "1MiB"')))
        # The replacement allocation waits for the claim's release, and sees the data.
        agent.run_job(user("db", "db", "echo again >> /data/file; sleep 3600"))
        wait_for("more data", lambda: storage.read("volumes/vol-db/data/file") == "kept\nagain\n")
        self.stop("db", "db")
        self.assertEqual(storage.calls()[:6], ["CreateVolume", "ControllerPublishVolume", "NodeStageVolume",
                                               "NodePublishVolume", "ControllerExpandVolume", "NodeExpandVolume"])
        self.assertEqual(storage.calls()[-3:], ["NodeUnpublishVolume", "NodeUnstageVolume",
                                                "ControllerUnpublishVolume"])
        self.assertEqual(storage.read("cut"), "")
        with urlopen(agent.address + "/v1/event/stream?topic=CSIVolume&index=1", timeout=30) as stream:
            event = next(line for line in stream if b"Events" in line).decode()
        self.assertIn("CSIVolumeRegistered", event)
        shown = event + status + json.dumps([agent.get("/v1/volume/csi/db"), agent.get("/v1/volumes?type=csi")])
        self.assertNotRegex(shown + agent.log(), "sesame|hunter2")

        self.assertEqual(agent.cli("volume", "delete", "db").stdout, 'Successfully deleted volume "db"!\n')
        self.assertEqual(storage.names("volumes"), [])
        for name in ("db", "dirs-monolith"):
            agent.delete(f"/v1/job/{name}?purge=true")
        agent.wait_nothing_left()
        wait_for("the plugin is gone", lambda: agent.get("/v1/plugins?type=csi") == [])
        self.assertEqual([name for _, _, names in os.walk(agent.data_dir + "/client/csi") for name in names], [])

    def test_snapshots_clones_and_registered_volumes(self) -> None:
        agent, storage = self.agent, self.storage
        storage.run(agent)
        self.create("db")
        with open(storage.root + "/volumes/vol-db/data/file", "w", encoding="utf-8") as file:
            file.write("old")
        self.assertRegex(agent.cli("volume", "snapshot", "create", "db", "monday").stdout,
                         r"snap-monday +vol-db +2.0 KiB +2023-11-1\S+ +true")
        agent.cli("volume", "snapshot", "create", "db", "tuesday")
        listing = ["volume", "snapshot", "list", "-plugin", "dirs", "-per-page", "1"]
        self.assertIn("the key is missing", self.refusal(*listing))
        page = agent.cli(*listing, "-secret", "key=sesame")
        self.assertRegex(page.stdout + page.stderr, r"(?s)snap-monday.*-page-token\W+snap-tuesday")
        self.create("restored", 'snapshot_id = "snap-monday"')
        self.create("twin", 'clone_id = "vol-db"')
        self.assertEqual([storage.read(f"volumes/vol-{name}/data/file") for name in ("restored", "twin")], ["old"] * 2)
        agent.cli("volume", "snapshot", "delete", "-secret", "key=sesame", "dirs", "snap-monday")
        self.assertEqual(storage.names("snapshots"), ["snap-tuesday"])

        agent.cli("volume", "deregister", "twin")
        self.assertEqual([one["ExternalID"] for one in agent.get("/v1/volumes/external?plugin_id=dirs")["Volumes"]],
                         ["vol-db", "vol-restored", "vol-twin"])
        again = volume_file("again", 'external_id = "vol-twin"\ncontext { of = "vol-twin" }')
        for wrong, text in ((again.replace('"vol-twin"', '"vol-none"'), "there is no volume vol-none"),
                            (again.replace("file-system", "block-device"), "a directory is no block device"),
                            (again.replace("single-node-writer", "everybody"), "one of single-node-writer,"),
                            (again.replace("context", "contexts"), "stdin:16"),
                            (volume_file("again"), "external_id is missing"),
                            (again.replace('"again"', '"db"'), "deregister it before")):
            self.assertIn(text, self.refusal("volume", "register", "-", stdin=wrong))
        self.assertIn("only fast volumes", self.refusal("volume", "create", "-",
                                                        stdin=volume_file("slow").replace("fast", "slow")))
        self.assertIn('already has a volume named "db"',
                      self.refusal("volume", "create", "-", stdin=volume_file("other", 'name = "db"')))
        agent.cli("volume", "register", "-", stdin=again)
        agent.run_job(user("reads", "again", "grep old /data/file && ! touch /data/new", read_only=True, kind="batch"))
        agent.wait_status("reads", "complete")
        # A delete that the plugin refuses leaves the volume usable.
        storage.fail("DeleteVolume", INTERNAL)
        self.assertIn("the disks are on fire", self.refusal("volume", "delete", "db"))
        self.assertTrue(agent.get("/v1/volume/csi/db")["Schedulable"])
        example = os.path.join(agent.dir, "volume.hcl")
        agent.cli("volume", "init", "-type", "csi", example)
        self.assertIn('no node runs a controller of plugin "ebs"', self.refusal("volume", "create", example))

    def test_allocations_on_a_node_share_one_staging_mount(self) -> None:
        self.storage.run(self.agent)
        self.create("all", mode=MANY)
        self.agent.run_job(user("web", "all", "touch /data/$NOMAD_ALLOC_INDEX; sleep 3600", MANY, count=3))
        wait_for("all write", lambda: self.storage.names("volumes/vol-all/data") == ["0", "1", "2"])
        self.stop("web", "all")
        self.assertEqual([self.storage.calls().count(call) for call in (
            "ControllerPublishVolume", "NodeStageVolume", "NodePublishVolume", "NodeUnstageVolume")], [1, 1, 3, 1])

    def test_a_plugin_that_fails(self) -> None:
        agent, storage = self.agent, self.storage
        storage.fail("Probe", INTERNAL)
        # The timeout gives the plugin time to start listening, so that the event reports the Probe error.
        agent.run_job(storage.plugin("node", HealthTimeout=8 * 10**9))
        self.wait_event("dirs-node", 'is not healthy after 8s (health_timeout): plugin "dirs": Probe: the disks are')
        agent.delete("/v1/job/dirs-node")
        storage.fail("Probe", None)
        storage.run(agent)
        self.create("db")
        # Transient errors are retried, and reported in task events.
        storage.fail("ControllerPublishVolume", INTERNAL)
        storage.fail("NodeStageVolume", ABORTED)
        agent.run_job(user("db", "db"))
        self.wait_event("db", 'it is being attached: plugin "dirs": ControllerPublishVolume: the disks are on fire')
        storage.fail("ControllerPublishVolume", None)
        self.wait_event("db", "NodeStageVolume: the disks are on fire")
        storage.fail("NodeStageVolume", None)
        agent.wait_running("db", 1)
        # A volume stays attached until it is unmounted.
        storage.fail("NodeUnstageVolume", INTERNAL)
        agent.delete("/v1/job/db")
        agent.wait_status("db", "complete")
        self.assertEqual(storage.names("volumes/vol-db/attached"), ["one"])
        storage.fail("NodeUnstageVolume", None)
        wait_for("the volume is free", lambda: self.is_free("db"))

        storage.fail("NodePublishVolume", INVALID)
        agent.run_job(user("bad", "db", **ONCE))
        agent.wait_status("bad", "failed")
        self.assertIn('volume "db": plugin "dirs": NodePublishVolume: the disks are on fire', self.events("bad"))
        wait_for("the volume is free", lambda: self.is_free("db"))
        self.assertEqual(storage.read("cut"), "")

    def survives(self, until: Callable[[], Any]) -> bool:
        """Returns True once the condition holds, or False if the agent exits first."""
        def either() -> str:
            if self.agent.process.poll() is not None:
                return "dead"
            try:
                return "there" if until() else ""
            except (ApiError, http.client.HTTPException):
                return ""
        return bool(wait_for("the agent's end, or what it is to do", either) == "there")

    def test_agent_crash_at_each_mount_step(self) -> None:
        agent, storage = self.agent, self.storage
        storage.run(agent)
        self.create("db")
        runs = 0
        for place, steps in (("csi_record", 5), ("csi_called", 5)):
            for step in range(1, steps + 1):
                runs += 1
                name = f"run-{runs}"
                agent.kill9()
                agent.start(env={"DROVER_FAILPOINT": f"{place}:{step}"})
                # The agent may crash at its failpoint before it responds.
                with contextlib.suppress(OSError, http.client.HTTPException):
                    agent.run_job(user(name, "db", f"echo {runs} >> /data/file", kind="batch"))
                self.assertFalse(self.survives(lambda: False))
                agent.start()
                agent.wait_status(name, "complete")
                wait_for("the volume is free", lambda: self.is_free("db"))
                # Wait for the cleanup. Otherwise the restarted agent would release the claim again, and crash at its
                # failpoint before the next job is submitted.
                wait_for("no mount record", lambda: not glob.glob(agent.data_dir + "/client/csi/mounts/*.record"))
        self.assertEqual(storage.read("volumes/vol-db/data/file").split(), [str(n + 1) for n in range(runs)])
        self.assertEqual(storage.read("cut"), "")
        self.assertEqual([path for path in agent.mounts() if "/csi/" in path], [])

    def test_agent_crash_at_each_hook_failpoint(self) -> None:
        agent, storage = self.agent, self.storage
        storage.run(agent)
        self.create("db")
        agent.run_job(user("db", "db"))
        agent.wait_running("db", 1)
        calls = storage.calls()
        agent.kill9()
        # Crash the agent before and after the hook's prestart step, and when the task is running.
        for place in ("csi:1", "csi:2", "csi:3", "csi_plugin:1"):
            agent.start(ready=False, env={"DROVER_FAILPOINT": "hook/" + place})
            self.assertFalse(self.survives(lambda: False))
        agent.start()
        self.assertEqual([alloc["TaskStates"]["t"]["Restarts"] for alloc in agent.allocs("db")], [0])
        self.assertEqual(storage.calls(), calls)
        # Kill the plugin just before it is needed for unmounting.
        os.kill(agent.wait_processes("csi-dirs -root", 1)[0], signal.SIGKILL)
        self.stop("db", "db")

    @staticmethod
    def as_registered() -> dict[str, Any]:
        return {"ID": "db", "PluginID": "dirs", "Secrets": {"key": "sesame"},
                "RequestedCapabilities": [{"AccessMode": "single-node-writer", "AttachmentMode": "file-system"}]}


class OtherSetups(WithStorage):
    def test_a_volume_follows_its_allocation(self) -> None:
        storage = self.storage
        server = self.agent = self.make('server {\n min_heartbeat_ttl = "1s"\n heartbeat_grace = "8s"\n}', client=False)
        server.start(ready=False)
        clients = {name: self.make(f'name = "{name}"', server=False, servers=[f"127.0.0.1:{server.rpc}"])
                   for name in ("a", "b")}
        for client in clients.values():
            client.start(ready=False)
        wait_for("two nodes", lambda: [node["Status"] for node in server.get("/v1/nodes")] == ["ready"] * 2)
        # A drain must not migrate a plugin's service job before the plugin has unmounted its volumes.
        nodes = storage.plugin("monolith", kind="service")
        nodes["TaskGroups"][0] |= {"Count": 2, "Constraints": [{"Operand": "distinct_hosts", "RTarget": "true"}]}
        server.run_job(nodes)
        storage.wait_healthy(server, 2)
        self.create("db", 'topology_request {\n required {\n topology {\n segments { zone = "a" }\n}\n}\n}')
        self.assertEqual(server.get("/v1/volume/csi/db")["Topologies"], [{"Segments": {"zone": "a"}}])
        server.run_job(user("db", "db", "echo ${node.unique.name} >> /data/file; sleep 3600"))
        first, = server.wait_running("db", 1)
        here = first["NodeName"]
        there, = clients.keys() - {here}
        wait_for("its data", lambda: storage.read("volumes/vol-db/data/file").split() == [here])

        # Kill the leader while it is detaching the volume.
        storage.fail("ControllerUnpublishVolume", INTERNAL)
        server.cli("node", "drain", "-enable", "-yes", "-detach", first["NodeID"])
        self.wait_event("db", "it is being detached from node " + first["NodeID"][:8])
        server.kill9()
        storage.fail("ControllerUnpublishVolume", None)
        server.start(ready=False)
        wait_for("it has moved", lambda: storage.read("volumes/vol-db/data/file").split() == [here, there])
        self.assertEqual(storage.read("cut"), "")

        wait_for("the drain's end", lambda: not server.get("/v1/node/" + first["NodeID"])["Drain"])
        server.cli("node", "eligibility", "-enable", first["NodeID"])
        storage.wait_healthy(server, 2)
        clients[there].kill9()
        wait_for("it is back", lambda: storage.read("volumes/vol-db/data/file").split() == [here, there, here])
        self.assertEqual(storage.read("cut"), f"vol-db from {there}\n")
        clients[there].start(ready=False)
        wait_for("the lost node has unmounted it", lambda: storage.names("volumes/vol-db/staged") == [here])
        self.assertEqual(storage.names("volumes/vol-db/attached"), [here])

    def test_a_plugin_without_a_controller_under_dev(self) -> None:
        agent = self.agent = self.make(dev=True).start()
        self.storage.run(agent, "-plain")
        os.makedirs(self.storage.root + "/volumes/export/data")
        os.chmod(self.storage.root + "/volumes/export/data", 0o777)
        agent.cli("volume", "register", "-", stdin=volume_file("nfs", 'external_id = "export"', MANY))
        agent.run_job(user("web", "nfs", "echo mine > /data/file; sleep 3600", MANY))
        wait_for("its data", lambda: self.storage.read("volumes/export/data/file"))
        self.assertEqual(agent.stop(), 0)
        self.assertEqual(self.storage.calls(), ["NodePublishVolume", "NodeUnpublishVolume"])
        self.assertEqual(self.storage.read("volumes/export/data/file"), "mine\n")

    def test_acl_capabilities(self) -> None:
        agent = self.agent = self.make("acl { enabled = true }").start(ready=False)
        root = json.loads(wait_for("bootstrap", lambda: agent.cli("acl", "bootstrap", "-json", ok=False).stdout))

        def refused(rights: list[str], plugin: str, *args: str, stdin: str = "") -> bool:
            rules = f'namespace "default" {{ capabilities = {json.dumps(rights)} }}\nplugin {{ policy = "{plugin}" }}'
            env = {"NOMAD_TOKEN": root["SecretID"]}
            agent.cli("acl", "policy", "apply", "p", "-", stdin=rules, env=env)
            token = json.loads(agent.cli("acl", "token", "create", "-policy", "p", "-json", env=env).stdout)
            return "403" in agent.cli(*args, ok=False, stdin=stdin, env={"NOMAD_TOKEN": token["SecretID"]}).stderr

        run = ("job", "run", "-detach", "-json", "-")
        for rights, args, stdin, needs_plugin in (
                (["submit-job", "csi-register-plugin"], run, json.dumps({"Job": self.storage.plugin()}), False),
                (["submit-job", "csi-mount-volume"], run, json.dumps({"Job": user("db", "db")}), True),
                (["read-job", "csi-write-volume"], ("volume", "create", "-"), volume_file("db"), True)):
            self.assertFalse(refused(rights, "read", *args, stdin=stdin), rights)
            self.assertTrue(refused(rights[:1], "read", *args, stdin=stdin), rights)
            self.assertEqual(refused(rights, "list", *args, stdin=stdin), needs_plugin, rights)

    def test_a_plugin_in_a_container(self) -> None:
        require(not missing(), missing())
        daemon = Dockerd().start()
        self.addCleanup(daemon.destroy)
        archive = BytesIO(busybox_root())
        with tarfile.open(fileobj=archive, mode="a") as tar:
            tar.add(program(), "bin/csi-dirs")
        daemon.api("POST", "/images/create?fromSrc=-&repo=dirs&tag=1", archive.getvalue(),
                   {"Content-Type": "application/x-tar"})
        agent = self.agent = self.make(f"""plugin "docker" {{
  config {{
    endpoint   = "unix://{daemon.socket}"
    allow_caps = ["sys_admin", "dac_override", "fowner"]
    volumes {{ enabled = true }}
  }}
}}""")
        os.mkdir(agent.data_dir)
        # Make the data directory a shared mount, as it would be on a host with systemd.
        for how in (["--bind", agent.data_dir], ["--make-shared"]):
            subprocess.run(["mount", *how, agent.data_dir], check=True)
        agent.start()
        plugin = self.storage.plugin()
        one = plugin["TaskGroups"][0]["Tasks"][0]
        one["Driver"] = "docker"
        one["Config"] |= {"image": "dirs:1", "command": "/bin/csi-dirs", "network_mode": "none",
                          "cap_add": ["sys_admin"], "security_opt": ["apparmor=unconfined"],
                          "volumes": [f"{self.storage.root}:{self.storage.root}"]}
        agent.run_job(plugin)
        agent.wait_running("dirs-monolith", 1)
        self.storage.wait_healthy(agent, 1)
        self.create("db")
        agent.run_job(user("db", "db", "echo mine > /data/file", kind="batch"))
        agent.wait_status("db", "complete")
        self.assertEqual(self.storage.read("volumes/vol-db/data/file"), "mine\n")
        wait_for("the volume is free", lambda: self.is_free("db"))
        agent.delete("/v1/job/dirs-monolith")
        agent.wait_status("dirs-monolith", "complete")


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main()
