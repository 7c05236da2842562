# SPDX-License-Identifier: Apache-2.0
"""Where the agent writes files for a task, and which users can use them."""
import base64
import functools
import http.server
import io
import os
import shutil
import subprocess
import tarfile
import threading
import unittest
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, busybox_root, missing
from drover import BUILD, Agent, job, task, wait_for
from require import require
from template_jobs import NO_RETRY

TOKEN = {"Name": "default", "File": True}


def shell(script: str, driver: str = "exec", **fields: Any) -> Any:
    made = task(driver=driver, command="/bin/sh", args=("-ec", script), KillTimeout=10**8, **fields)
    if driver == "exec":
        made["Config"]["cap_drop"] = ["all"]
    return made


def rendered(path: str, perms: str = "0600") -> dict[str, str]:
    return {"EmbeddedTmpl": "text", "DestPath": path, "Perms": perms}


def use(*paths: str) -> str:
    """Returns a script that reads and writes each file, and creates one beside it."""
    return f"for f in {' '.join(paths)}; do cat $f; echo >> $f; touch $f.new; done"


class AgentCase(unittest.TestCase):
    agent: Agent

    @classmethod
    def start_agent(cls, extra: str) -> None:
        require(os.geteuid() == 0, "needs root")
        cls.agent = Agent(extra=extra)
        plugins = Path(cls.agent.data_dir, "plugins")
        plugins.mkdir(parents=True)
        plugins.parent.chmod(0o711)
        shutil.copy(Path(BUILD, "lib/drover/test-plugins/drover-driver-mock"), plugins)
        cls.enterClassContext(cls.agent)
        os.chmod(cls.agent.dir, 0o711)

    def finish(self, name: str, expected: str = "complete") -> str:
        """Waits for a batch job's end, and returns its events and error output."""
        alloc, = wait_for(f"the end of {name}", lambda: [
            one for one in self.agent.allocs(name) if one["ClientStatus"] in ("complete", "failed")
            and all(state["State"] == "dead" for state in one["TaskStates"].values())])
        text = "\n".join([event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"]]
                         + [Path(path).read_text() for path in self.agent.log_files(alloc["ID"], "t", "stderr")])
        self.assertEqual(alloc["ClientStatus"], expected, text)
        return text

    def batch(self, name: str, *tasks: Any, expected: str = "complete", **group: Any) -> str:
        self.agent.run_job(job(name, list(tasks), "batch", **NO_RETRY, **group))
        return self.finish(name, expected)

    def service(self, name: str, one: Any, **group: Any) -> Path:
        """Runs or updates a job, and returns the new allocation's directory."""
        before = {alloc["ID"] for alloc in self.agent.get("/v1/allocations")}
        self.agent.run_job(job(name, [one], Update={"MaxParallel": 0}, **group))
        alloc, = wait_for(f"a new allocation of {name}", lambda: [
            new for new in self.agent.allocs(name) if new["ID"] not in before and new["ClientStatus"] == "running"])
        return Path(self.agent.alloc_dir(alloc["ID"]))

    def run_in(self, alloc: Path, script: str) -> None:
        self.agent.cli("alloc", "exec", "-i=false", alloc.name, "/bin/sh", "-ec", script)


class Files(AgentCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.start_agent('plugin "drover-driver-mock" {\nconfig {\ncapabilities {\n'
                        'fs_isolation = "unveil"\ndynamic_workload_users = true\n}\n}\n}')

    def artifact(self, member: str, destination: str) -> dict[str, str]:
        served = Path(self.agent.dir, "served")
        served.mkdir(exist_ok=True)
        name = member.replace("/", "-") + ".tar"
        with tarfile.open(served / name, "w") as tar:
            info = tarfile.TarInfo(member)
            info.mode, info.size = 0o600, 4
            tar.addfile(info, io.BytesIO(b"text"))
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(served))
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return {"GetterSource": f"http://127.0.0.1:{server.server_port}/{name}", "RelativeDest": destination}

    def volume(self, command: str, name: str, more: str) -> dict[str, Any]:
        spec = (f'type = "host"\nname = "{name}"\n{more}\n'
                'capability {\naccess_mode = "single-node-multi-writer"\nattachment_mode = "file-system"\n}')
        self.agent.cli("volume", command, self.agent.job_file(spec, "volume.hcl"))
        return {"v": {"Name": "v", "Type": "host", "Source": name, "AccessMode": "single-node-multi-writer",
                      "AttachmentMode": "file-system"}}

    def test_no_destination_reaches_private(self) -> None:
        ways: dict[str, dict[str, Any]] = {
            "template": {"Templates": [rendered("private/x")]},
            "sibling": {"Templates": [rendered("../link/private/x")]},
            "linked": {"Templates": [rendered("../link/local/up/private/x")]},
            "source": {"Templates": [{"SourcePath": "private/x", "DestPath": "local/x"}]},
            "identity": {"Identities": [{"Name": "a", "Audience": ["a"], "File": True, "Filepath": "private/x"}]},
            "artifact": {"Artifacts": [self.artifact("x", "private")]},
            "linked-artifact": {"Artifacts": [self.artifact("x", "../link/local/up/private")]},
            "archive": {"Artifacts": [self.artifact("private/x", ".")]},
        }
        link = shell("ln -s .. local/up", "raw_exec", name="link", Lifecycle={"Hook": "prestart"})
        for name, fields in ways.items():
            with self.subTest(name):
                self.assertIn("is reserved", self.batch(name, link, shell("true", **fields), expected="failed"))
        self.assertEqual(list(Path(self.agent.data_dir).glob("alloc/*/*/private/x")), [])

    def test_no_volume_reaches_into_an_allocation(self) -> None:
        alloc = self.service("target", shell("exec sleep 3600"))
        node = self.agent.get("/v1/nodes")[0]["ID"]
        volumes = self.volume("register", "inside", f'node_id = "{node}"\nhost_path = "{alloc}/t"')
        mounter = shell("true", VolumeMounts=[{"Volume": "v", "Destination": "/data"}])
        self.assertIn("inside an allocation", self.batch("mounter", mounter, expected="failed", Volumes=volumes))

    def test_templates_have_no_set_id_bits(self) -> None:
        self.batch("setid", shell("test $(stat -c %a local/x) = 755", "raw_exec", User="nobody",
                                  Templates=[rendered("local/x", "6755")]))

    def test_a_root_tasks_secrets_are_closed_to_other_users(self) -> None:
        alloc = self.service("blue", shell("exec sleep 3600", "raw_exec",
                                           Templates=[rendered("secrets/x", "644"), rendered("local/x", "644")]))
        self.assertEqual((alloc / "t/secrets/x").read_text(), "text")
        self.batch("red", shell(f"cat {alloc}/t/local/x; ! cat {alloc}/t/secrets/x", "raw_exec", User="nobody"))

    def test_a_task_without_capabilities_uses_its_files(self) -> None:
        templates = ("local/conf/x", "secrets/conf/x", "../alloc/conf/x")
        script = "cd /; cat local/closed; " + use(*templates, "secrets/nomad_token", "local/in/payload", "local/app/x")
        one = shell(script, Identity=TOKEN, DispatchPayload={"File": "in/payload"},
                    Templates=[*map(rendered, templates), rendered("local/closed", "000")],
                    Artifacts=[self.artifact("app/x", "local")])
        self.agent.run_job(job("own", [one], "batch", **NO_RETRY) | {"ParameterizedJob": {"Payload": "required"}})
        sent = self.agent.put("/v1/job/own/dispatch", {"Payload": base64.b64encode(b"text").decode()})
        self.finish(sent["DispatchedJobID"])

    def test_a_task_uses_uploads(self) -> None:
        alloc = self.service("uploads", shell("exec sleep 3600"))
        file = Path(self.agent.dir, "x")
        file.touch(0o600)
        for place in ("t/local", "t/tmp", "alloc/data"):
            self.agent.cli("alloc", "cp", str(file), f"{alloc.name}:{place}/new/")
        self.run_in(alloc, use("/local/new/x", "/tmp/new/x", "/alloc/data/new/x"))

    def test_a_sticky_disk_follows_the_user(self) -> None:
        disk = {"SizeMB": 110, "Sticky": True}
        first = self.service("sticky", shell("exec sleep 3600", User="daemon"), EphemeralDisk=disk)
        self.run_in(first, "umask 077; mkdir /local/d; touch /local/d/x /alloc/data/x")
        second = self.service("sticky", shell("exec sleep 3600"), EphemeralDisk=disk)
        self.run_in(second, use("/local/d/x", "/alloc/data/x"))

    def test_a_dynamic_user_owns_its_files_and_its_predecessors(self) -> None:
        one = task(driver="mock_driver", Config={"run_for": "1h"}, Templates=[rendered("local/x")],
                   Artifacts=[self.artifact("app/x", "local")])
        disk = {"SizeMB": 110, "Sticky": True}
        first = self.service("dynamic", one, EphemeralDisk=disk)
        (first / "t/local/x").rename(first / "alloc/data/x")
        second = self.service("dynamic", one | {"Env": {"VERSION": "2"}}, EphemeralDisk=disk)
        owners = {(second / path).stat().st_uid
                  for path in ("t/local/x", "t/local/app", "t/local/app/x", "alloc/data/x")}
        self.assertEqual(owners, {(second / "t/secrets").stat().st_uid})
        self.assertNotIn(0, owners)

    def test_a_restarted_task_uses_an_earlier_versions_files(self) -> None:
        paths = ("/local/conf/x", "/secrets/x", "../alloc/x")
        alloc = self.service("old", shell("exec sleep 3600", Templates=[*map(rendered, paths)]))
        subprocess.run(["chown", "-R", "0:0", "t/local", "t/secrets/x", "alloc/x"], cwd=alloc, check=True)
        (alloc / "t/secrets").chmod(0o777)
        self.agent.cli("alloc", "restart", alloc.name)
        wait_for("the second start", lambda: sum(
            event["Type"] == "Started" for event in self.agent.allocs("old")[0]["TaskStates"]["t"]["Events"]) == 2)
        self.run_in(alloc, use(*paths))

    def test_a_mkdir_volume_serves_all_users_unless_it_has_an_owner(self) -> None:
        mounts = [{"Volume": "v", "Destination": "/data"}]
        shared = self.volume("create", "shared", 'plugin_id = "mkdir"')
        first = self.service("first", shell("exec sleep 3600", VolumeMounts=mounts), Volumes=shared)
        self.batch("second", shell("touch /data/a", User="daemon", VolumeMounts=mounts), Volumes=shared)
        made, = (one for one in self.agent.get("/v1/volumes?type=host") if one["Name"] == "shared")
        self.volume("create", "shared", f'id = "{made["ID"]}"\nplugin_id = "mkdir"\nparameters = {{ mode = "0701" }}')
        path = Path(self.agent.get(f"/v1/volume/host/{made['ID']}")["HostPath"])
        wait_for("the new mode", lambda: path.stat().st_mode & 1)
        self.run_in(first, "touch /data/b")
        owned = self.volume("create", "owned", 'plugin_id = "mkdir"\nparameters = { uid = "4242" }')
        self.batch("third", shell("test -d /data; ! ls /data", VolumeMounts=mounts), Volumes=owned)


class Images(AgentCase):
    @classmethod
    def setUpClass(cls) -> None:
        require(not missing(), str(missing()))
        daemon = cls.enterClassContext(Dockerd())
        daemon.api("POST", "/images/create?fromSrc=-&repo=own-user&tag=1&changes=USER%20daemon",
                   busybox_root({"etc/passwd": b"daemon:x:4242:4242::/:/bin/sh\n"}),
                   {"Content-Type": "application/x-tar"})
        cls.start_agent(f'plugin "docker" {{\nconfig {{\nendpoint = "unix://{daemon.socket}"\n}}\n}}\n'
                        'plugin "exec" {\nconfig {\nuserns_host_ids = "100000-165535"\n}\n}')

    def container(self, name: str, image: str, user: str, check: str) -> None:
        one = shell(f"cat /secrets/nomad_token /secrets/x; touch /secrets/y; {check}", "docker", User=user,
                    Identity=TOKEN, Templates=[rendered("secrets/x", "644")])
        one["Config"] |= {"image": image, "network_mode": "none"}
        self.batch(name, one)

    def test_only_the_tasks_user_reads_its_token(self) -> None:
        for user in ("nobody", "4242"):
            self.container(f"as-{user}", IMAGE, user, "test $(stat -c %a:%u /secrets/nomad_token) = 600:$(id -u)")

    def test_a_user_that_the_image_defines_reads_its_secrets(self) -> None:
        for user in ("", "daemon"):
            self.container(f"image-{user}", "own-user:1", user, "test $(id -u) = 4242")

    def test_a_task_in_a_user_namespace_reads_its_token(self) -> None:
        self.batch("mapped", shell("grep 100000 /proc/self/uid_map; cat /secrets/nomad_token", Identity=TOKEN))


if __name__ == "__main__":
    unittest.main()
