# SPDX-License-Identifier: Apache-2.0
"""What `migrate node` carries over besides processes: credentials, volumes, networks and finished work."""
import os
import shutil
import socket
import subprocess
import unittest
from pathlib import Path
from typing import Any

from moving_node import BRIDGE, MovingNode, script
from consul import Consul
from drover import BUILD, job, task, wait_for
from fake_consul_proxy import FakeConsulProxy
from nomad_cluster import NomadCluster
from vault import Vault

from storage import Storage, volume_file

HOUR = 3600 * 10**9
MANY = "multi-node-multi-writer"
INTEGRATIONS = """
vault {
  enabled = true
  address = "%s"
  default_identity {
    aud = ["vault.io"]
    ttl = "1h"
  }
}
consul {
  address = "127.0.0.1:%d"
  token   = "%s"
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}
"""
DEVICES = """
plugin "drover-device-mock" {
  config {
    group {
      name = "x1"
      ids  = ["d0", "d1"]
    }
  }
}
"""
HOST_VOLUME = """
type      = "host"
name      = "%s"
plugin_id = "%s"
parameters { uid = "65534" }
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
"""
VOLUME_PLUGIN = """#!/bin/sh
[ $1 = fingerprint ] && exec echo '{"version": "1.0.0"}'
dir=$DHV_VOLUMES_DIR/$DHV_VOLUME_ID
mkdir -p -m 777 $dir
echo $1 $DHV_VOLUME_NAME $DHV_NODE_POOL >> $dir/calls
printf '{"path": "%s", "bytes": 0}' $dir
"""


def template(name: str, text: str) -> dict[str, Any]:
    return {"DestPath": f"local/{name}", "EmbeddedTmpl": text, "Splay": 1}


def volume_user(name: str, **volume: str) -> Any:
    one = script(name, "echo x >> /data/file; /bin/busybox cp /data/file seen", "exec",
                 VolumeMounts=[{"Volume": "v", "Destination": "/data"}])
    return job(name, [one], Volumes={"v": {"Name": "v", **volume}})


class NodeRecords(MovingNode):
    def move(self) -> None:
        """Moves the cluster, and checks that the drivers take over every running task without an event."""
        self.move_server()
        allocs, events = self.api.get("/v1/allocations"), self.events()
        self.node.stop()
        self.migrate("node")
        self.start_drover()
        for alloc in allocs:
            for name, state in alloc["TaskStates"].items():
                if state["State"] == "running":
                    wait_for(f"{name} under drover", lambda: name in (self.node.get(
                        f"/v1/client/allocation/{alloc['ID']}/stats")["Tasks"] or {}))
        self.assertEqual(self.events(), events)

    def events(self) -> dict[str, list[str]]:
        return {f"{alloc['JobID']}/{name}": [event["Type"] for event in state["Events"]]
                for alloc in self.api.get("/v1/allocations") for name, state in alloc["TaskStates"].items()}

    def test_credentials(self) -> None:
        vault, consul = Vault(self), Consul(self)
        proxy = FakeConsulProxy(self, consul)
        cluster = NomadCluster(config=INTEGRATIONS % (vault.address, proxy.port, consul.token))
        cluster.clients[0].replace_config(",consul", "")
        self.use(cluster)
        vault.enable_jwt_auth(self.api.address)
        vault.enable_consul_secrets(consul)
        vault.put("/v1/kv/app", {"text": "secret"})
        consul.put_key("color", "red")
        role = {"Role": "nomad-workloads", "Env": True}
        steady = script("steady", Vault=role, Consul={}, Identities=[
            {"Name": "consul_default", "Audience": ["consul.io"], "TTL": HOUR},
            {"Name": "long", "Audience": ["a"], "TTL": HOUR, "File": True, "ChangeMode": "restart"},
            {"Name": "short", "Audience": ["a"], "TTL": 4 * 10**9, "File": True},
        ], Templates=[
            template("static", '{{ with secret "kv/app" }}{{ .Data.text }}{{ end }} {{ env "VAULT_TOKEN" }}'),
            template("random", '{{ timestamp "05.000000000" }}'),
            template("color", '{{ key "color" }}') | {"ChangeMode": "noop"},
        ])
        leased = script("leased", Vault=role, Templates=[
            template("creds", '{{ with secret "consul/creds/app" }}{{ .Data.token }}{{ end }}')])
        old_consul = [{"LTarget": "${attr.consul.version}", "Operand": "semver", "RTarget": ">= 1.7.0"}]
        self.api.run_job(job("steady", [steady], Constraints=old_consul))
        self.api.run_job(job("leased", [leased]))
        self.api.run_job(job("mesh", [script("mesh")], Networks=BRIDGE, Constraints=old_consul, Services=[
            {"Name": "mesh", "PortLabel": "www", "TaskName": "mesh", "Connect": {"Native": True}}]))
        for name in ("steady", "leased", "mesh"):
            self.wait_starts(name, 1)
        accessors, logins, services = vault.token_accessors(), set(proxy.logins), set(consul.services())
        self.move_server()
        self.node.stop()
        # Until it stops, Nomad can render the timestamp again and restart the task.
        starts = self.starts("steady")
        files = {name: self.path("steady", name).read_text() for name in (
            "secrets/vault_token", "secrets/consul_token", "secrets/nomad_long.jwt", "local/static", "local/random")}
        short = self.path("steady", "secrets/nomad_short.jwt").read_text()
        vault.update_role(token_period="5h")
        output = self.migrate("node")
        self.assertFalse([text for text in files.values() if text in output.stdout + output.stderr])
        self.start_drover()

        wait_for("the token's renewal", lambda: vault.lookup(files["secrets/vault_token"])["ttl"] > 3600)
        wait_for("the identity's renewal", lambda: self.path("steady", "secrets/nomad_short.jwt").read_text() != short)
        consul.put_key("color", "blue")
        wait_for("the template", lambda: self.path("steady", "local/color").read_text() == "blue")
        self.wait_starts("leased", 2)  # nobody can renew the lease that Nomad obtained
        with socket.socket(socket.AF_UNIX) as relay:
            relay.connect(str(self.path("mesh").parent / "alloc/tmp/consul_http.sock"))
            relay.sendall(b"GET /v1/status/leader HTTP/1.0\r\n\r\n")
            self.assertIn(b" 200 ", relay.recv(100))
        self.assertEqual({name: self.path("steady", name).read_text() for name in files}, files)
        self.assertEqual((self.starts("steady"), self.starts("mesh")), (starts, 1))
        self.assertEqual((vault.token_accessors(), set(consul.services())), (accessors, services))
        self.assertLessEqual(logins, set(proxy.logins))

        self.api.cli("migrate", "release")
        for name in ("steady", "leased", "mesh"):
            self.api.delete(f"/v1/job/{name}")
        wait_for("the revocations", lambda: not vault.token_accessors() and not proxy.logins)

    def test_volumes(self) -> None:
        storage = Storage()
        self.addCleanup(storage.destroy)
        cluster = NomadCluster()
        data = cluster.clients[0].data_dir
        program = Path(data, "host_volume_plugins/custom")
        program.parent.mkdir(parents=True)
        program.write_text(VOLUME_PLUGIN)
        program.chmod(0o755)
        self.use(cluster)
        self.api.run_job(storage.plugin(StagePublishBaseDir=f"{data}/client/csi/monolith/dirs"))
        for name in ("mkdir", "custom"):
            self.api.cli("volume", "create", "-detach", "-", stdin=HOST_VOLUME % (name, name))
            self.api.run_job(volume_user(name, Type="host", Source=name))
        storage.wait_healthy(self.api, 1)
        self.api.cli("volume", "create", "-", stdin=volume_file("db", 'name = "db"', MANY))
        csi = {"Type": "csi", "Source": "db", "AccessMode": MANY, "AttachmentMode": "file-system"}
        self.api.run_job(volume_user("csi", **csi))
        for name in ("mkdir", "custom", "csi"):
            self.wait_starts(name, 1)
        self.assert_refused("(?s)host_volumes_dir.*host_volume_plugin_dir", "node", "-dry-run")
        self.node.add_config(f'client {{\nhost_volumes_dir = "{data}/host_volumes"\n'
                             f'host_volume_plugin_dir = "{program.parent}"\n}}')
        calls = storage.calls()
        self.move()

        for name in ("mkdir", "custom", "csi"):
            self.restart(name)
            self.assertEqual(self.path(name, "local/seen").read_text(), "x\nx\n")
        restored, = Path(data).glob("host_volumes/*/calls")
        wait_for("the restored volume", lambda: restored.read_text() == "create custom default\n" * 2)
        self.assertEqual(storage.calls(), calls)
        self.api.cli("migrate", "release")
        self.api.run_job(volume_user("second", **csi))
        self.wait_starts("second", 1)
        self.assertEqual(self.path("second", "local/seen").read_text(), "x\nx\nx\n")
        self.node.put(f"/v1/client/allocation/{self.alloc_id('dirs-monolith')}/restart", {})
        wait_for("the new plugin", lambda: self.events()["dirs-monolith/t"].count("Started") == 2)
        storage.wait_healthy(self.api, 1)
        for name in ("csi", "second"):
            self.api.delete(f"/v1/job/{name}")
        wait_for("the detached volume", lambda: storage.calls()[-1] == "ControllerUnpublishVolume")
        self.assertEqual(storage.calls().count("NodeStageVolume"), 1)
        self.assertEqual(storage.read("faults"), "")
        self.assertEqual([one for one in self.node.mounts() if "/client/csi" in one], [])

    def test_devices(self) -> None:
        cluster = NomadCluster(config=DEVICES)
        plugins = Path(cluster.clients[0].data_dir, "plugins")
        plugins.mkdir(parents=True)
        shutil.copy(Path(BUILD, "lib/drover/test-plugins/drover-device-mock"), plugins)
        self.use(cluster)

        def run(name: str) -> None:
            self.api.run_job(job(name, [script(name, "echo $MOCK_DEVICES >> devices", Resources={
                "CPU": 1, "MemoryMB": 64, "Devices": [{"Name": "gpu", "Count": 1}]})]))
            self.wait_starts(name, 1)
        run("old")
        self.assert_refused("set plugin_dir", "node", "-dry-run")
        self.node.add_config(f'plugin_dir = "{plugins}"')
        self.move()
        self.api.cli("migrate", "release")
        run("new")
        self.restart("old")
        used = (self.path("old", "local/devices").read_text() + self.path("new", "local/devices").read_text()).split()
        self.assertIn(used, (["d0", "d0", "d1"], ["d1", "d1", "d0"]))

    def test_finished_work_networks_and_metadata(self) -> None:
        self.use(NomadCluster(client_config='meta { rack = "static" }'))
        log = Path(self.node.dir, "runs")

        def once(name: str, **more: Any) -> Any:
            return task(name, command="/bin/sh", args=["-c", f"echo {name} | tee -a {log}"], **more)
        artifact = {"GetterSource": f"{self.api.address}/v1/status/leader", "RelativeDest": "local/"}
        self.api.run_job(job("app", [once("before", Lifecycle={"Hook": "prestart"}),
                                     script("app", Artifacts=[artifact]),
                                     once("after", Lifecycle={"Hook": "poststop"})], Networks=BRIDGE))
        self.api.run_job(job("done", [once("done")], kind="batch"))
        self.api.run_job(job("delayed", [once("delayed")], RestartPolicy={"Delay": HOUR, "Interval": 9 * HOUR}))
        self.api.run_job(job("pinned", [script("pinned", driver="exec", Resources={"Cores": 1, "MemoryMB": 64})]))
        self.api.run_job(job("work", [script("work", DispatchPayload={"File": "input"})], kind="batch")
                         | {"ParameterizedJob": {"Payload": "required"}})
        child = self.api.put("/v1/job/work/dispatch", {"Payload": "aGVsbG8="})["DispatchedJobID"]
        self.node.request("POST", "/v1/client/metadata", {"Meta": {"color": "red", "rack": None}})
        self.wait_starts("app", 1)
        self.wait_starts("pinned", 1)
        work, = self.api.wait_running(child, 1)
        self.api.wait_status("done", "complete")
        wait_for("the restart delay", lambda: "Restarting" in str(self.api.allocs("delayed")))
        self.path("app", "local/leader").write_text("edited")
        app = self.alloc_id("app")
        address = self.api.get(f"/v1/allocation/{app}")["NetworkStatus"]["Address"]
        self.move()

        meta = self.api.get(f"/v1/node/{self.node.node_id}")["Meta"]
        self.assertEqual((meta["color"], meta.get("rack")), ("red", None))
        self.assertEqual(self.api.cli("alloc", "logs", self.alloc_id("done")).stdout, "done\n")
        self.restart("app")
        self.assertEqual(self.path("app", "local/leader").read_text(), "edited")
        self.assertEqual(self.api.get(f"/v1/allocation/{app}")["NetworkStatus"]["Address"], address)
        local = Path(self.node.alloc_dir(work["ID"]), "work/local")
        self.node.put(f"/v1/client/allocation/{work['ID']}/restart", {})
        wait_for("the restart", lambda: len((local / "starts").read_text().split()) == 2)
        self.assertEqual((local / "input").read_text(), "hello")

        self.api.cli("migrate", "release")
        self.api.run_job(job("new", [script("new", "/bin/busybox nproc > cpus", "exec")], Networks=BRIDGE))
        self.wait_starts("new", 1)
        self.assertEqual(int(self.path("new", "local/cpus").read_text()), len(os.sched_getaffinity(0)) - 1)
        self.assertNotEqual(self.api.get(f"/v1/allocation/{self.alloc_id('new')}")["NetworkStatus"]["Address"], address)
        for name in ("app", "done", "delayed", "pinned", "new", child):
            self.api.delete(f"/v1/job/{name}")
        wait_for("the collection", lambda: self.node.status("PUT", "/v1/client/gc") == 200
                 and not list(Path(self.node.data_dir).glob("alloc/*-*")))
        self.assertEqual(sorted(log.read_text().split()), ["after", "before", "delayed", "done"])
        self.assertEqual([*Path("/run/netns").glob(app), *Path("/var/lib/cni/results").glob(f"*{app}*")], [])
        self.assertNotIn(address, subprocess.check_output(["iptables-save"], text=True))
        self.assertFalse(Path("/run/cni/nomad", address).exists())
        wait_for("the end of Nomad's helpers", lambda: not self.node.find_processes(self.cluster.nomad))


if __name__ == "__main__":
    unittest.main(verbosity=2)
