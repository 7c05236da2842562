# SPDX-License-Identifier: Apache-2.0
"""Task data on two nodes: dynamic host volumes, sticky and migrating disks, and disconnected clients."""
import os
import signal
import stat
import unittest
from typing import Any

from drover import Agent, ApiError, job, task, wait_for

VOLUME = """
type = "host"
name = "%(name)s"
%(more)s
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
"""
ON_SECOND = """
plugin_id = "mkdir"
constraint {
  attribute = "${node.unique.name}"
  value     = "second"
}
parameters = {
  mode = "0777"
}
"""
NO_ROLLOUT = {"MaxParallel": 0}


def shell(script: str, driver: str = "raw_exec", **more: Any) -> Any:
    return task(driver=driver, command="/bin/sh", args=("-c", script + "; exec sleep 3600"), **more)


def content(path: str) -> str:
    try:
        with open(path) as file:
            return file.read()
    except FileNotFoundError:
        return ""


class TwoNodes(unittest.TestCase):
    SERVER = ""

    def setUp(self) -> None:
        self.server = Agent(client=False, extra=self.SERVER)
        self.addCleanup(self.server.destroy)
        self.server.start(ready=False)
        self.agents = {}
        for name in ("first", "second"):
            self.agents[name] = Agent(server=False, servers=[f"127.0.0.1:{self.server.rpc}"], extra=f'name = "{name}"')
            self.addCleanup(self.agents[name].destroy)
            self.agents[name].start()

        def nodes() -> Any:
            ready = [one for one in self.server.get("/v1/nodes") if one["Status"] == "ready"]
            return len(ready) == 2 and {one["Name"]: one["ID"] for one in ready}
        self.ids = wait_for("both nodes", nodes)

    def next_alloc(self, name: str, *known: Any) -> Any:
        """Waits for a running allocation that is not in `known`."""
        old = {one["ID"] for one in known}
        return wait_for("another allocation", lambda: next(
            (a for a in self.server.allocs(name) if a["ClientStatus"] == "running" and a["ID"] not in old), None))


class Volumes(TwoNodes):
    def volume(self, verb: str, name: str, more: str, ok: bool = True) -> Any:
        path = self.server.job_file(VOLUME % {"name": name, "more": more}, "volume.hcl")
        return self.server.cli("volume", verb, path, ok=ok)

    def test_a_volume_is_made_claimed_and_removed(self) -> None:
        server, second = self.server, self.agents["second"]
        writer = shell("echo kept >> /data/file", "exec", VolumeMounts=[{"Volume": "v", "Destination": "/data"}])
        asked = {"Name": "v", "Type": "host", "Source": "data", "Sticky": True}
        server.run_job(job("db", [writer], Volumes={"v": asked}))
        self.assertIn("ready", self.volume("create", "data", ON_SECOND).stdout)
        made, = server.get("/v1/volumes?type=host")
        path = server.get(f"/v1/volume/host/{made['ID']}")["HostPath"]
        self.assertTrue(path.startswith(second.data_dir), path)
        self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), 0o777)
        alloc = self.next_alloc("db")  # placement was blocked until the volume existed
        wait_for("what the task wrote", lambda: content(path + "/file") == "kept\n")
        self.assertIn(alloc["ID"][:8], server.cli("volume", "status", "data").stdout)
        self.assertIn("db.g[0]", server.cli("volume", "claim", "list").stdout)
        self.assertIn("in use", server.cli("volume", "delete", "data", ok=False).stderr)

        server.cli("job", "stop", "-detach", "db")
        server.wait_status("db", "complete")
        second.kill9()  # the client must carry out the deletion after its restart
        server.delete(f"/v1/volume/host/{made['ID']}?wait=1ms")
        self.assertTrue(os.path.exists(path))
        second.start()
        wait_for("the volume is gone", lambda: server.get("/v1/volumes?type=host") == [])
        self.assertFalse(os.path.exists(path))

    def test_a_registered_directory_stays(self) -> None:
        path = os.path.join(self.server.dir, "disk")
        where = f'node_id = "{self.ids["first"]}"\nhost_path = "{path}"'
        self.assertIn(path, self.volume("register", "missing", where, ok=False).stderr)
        os.mkdir(path)
        self.assertIn("ready", self.volume("register", "disk", where).stdout)
        self.assertIn("already", self.volume("register", "disk", where, ok=False).stderr)
        odd = self.volume("create", "odd", ON_SECOND.replace("0777", "0999"), ok=False)
        self.assertIn('mode is "0999"', odd.stderr)
        self.server.cli("volume", "delete", "disk")
        self.assertTrue(os.path.isdir(path))

    def test_a_disk_stays_on_its_node_and_moves_when_that_drains(self) -> None:
        def submit(release: str) -> None:
            writer = shell("echo $RELEASE >> $NOMAD_ALLOC_DIR/data/list; echo $RELEASE >> local/list",
                           Env={"RELEASE": release})
            disk = {"SizeMB": 110, "Sticky": True, "Migrate": True}
            self.server.run_job(job("cache", [writer], EphemeralDisk=disk, Update=NO_ROLLOUT))

        def wait_lists(alloc: Any, text: str) -> None:
            folder = self.agents[alloc["NodeName"]].alloc_dir(alloc["ID"])
            wait_for(text, lambda: [content(f"{folder}/{one}/list") for one in ("alloc/data", "t/local")] == [text] * 2)
        submit("1")
        first = self.next_alloc("cache")
        wait_lists(first, "1\n")
        submit("2")
        second = self.next_alloc("cache", first)
        self.assertEqual(second["NodeID"], first["NodeID"])
        wait_lists(second, "1\n2\n")
        self.server.cli("node", "drain", "-enable", "-yes", "-detach", second["NodeID"])
        third = self.next_alloc("cache", first, second)
        self.assertNotEqual(third["NodeID"], first["NodeID"])
        wait_lists(third, "1\n2\n2\n")
        with self.assertRaises(ApiError) as refused:  # requires the migration token
            self.agents[second["NodeName"]].get(f"/v1/client/allocation/{second['ID']}/snapshot")
        self.assertEqual(refused.exception.code, 403)


class Disconnect(TwoNodes):
    SERVER = 'server {\n min_heartbeat_ttl = "1s"\n heartbeat_grace = "8s"\n}'

    def test_keep_original_survives_a_disconnect(self) -> None:
        server = self.server
        server.run_job(job("edge", [task()], Update=NO_ROLLOUT,
                           Disconnect={"LostAfter": 3600 * 10**9, "Reconcile": "keep_original"},
                           ReschedulePolicy={"Unlimited": True, "Delay": 5 * 10**9, "DelayFunction": "constant"}))
        original = self.next_alloc("edge")
        agent = self.agents[original["NodeName"]]
        pids = agent.wait_processes("^/bin/sleep 3600", 1)
        os.kill(agent.process.pid, signal.SIGSTOP)
        server.wait_status("edge", "unknown")
        self.assertEqual(server.get(f"/v1/node/{original['NodeID']}")["Status"], "disconnected")
        replacement = self.next_alloc("edge", original)

        os.kill(agent.process.pid, signal.SIGCONT)
        wanted = {original["ID"]: "running", replacement["ID"]: "complete"}
        wait_for("the original alone", lambda: {a["ID"]: a["ClientStatus"] for a in server.allocs("edge")} == wanted)
        self.assertEqual(agent.find_processes("^/bin/sleep 3600"), pids)
        wait_for("it is told", lambda: "Reconnected" in server.cli("alloc", "status", original["ID"]).stdout)

    def test_stop_on_client_after_stops_tasks_without_servers(self) -> None:
        server = self.server
        server.run_job(job("single", [task()], Update=NO_ROLLOUT, Disconnect={"StopOnClientAfter": 3 * 10**9},
                           ReschedulePolicy={"Unlimited": True, "Delay": 5 * 10**9, "DelayFunction": "constant"}))
        original = self.next_alloc("single")
        agent = self.agents[original["NodeName"]]
        agent.wait_processes("^/bin/sleep 3600", 1)
        server.kill9()
        wait_for("its end", lambda: not agent.find_processes("^/bin/sleep 3600"))
        server.start(ready=False)
        self.next_alloc("single", original)


if __name__ == "__main__":
    unittest.main(verbosity=2)
