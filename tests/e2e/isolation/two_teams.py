# SPDX-License-Identifier: Apache-2.0
"""A cluster from `drover cluster init -isolation baseline` whose one node teams share. Only microvm is configured."""
import base64
import contextlib
import functools
import glob
import http.server
import os
import pathlib
import shutil
import subprocess
import tempfile
import threading
import unittest
from typing import Any, Iterator, Sequence

import dockerd
import driver_guest
import microvm
from drover import ApiError, job, task, wait_for
from image_builder import busybox_image
from machine_agent import MachineAgent
from network import BRIDGE_ADDRESS
from recommended_cluster import RecommendedCluster
from require import require, require_prepared, require_program

DRIVERS = ("exec", "java", "docker", "oci", "qemu")
POLICY = """namespace "%s" {
  policy = "write"
  variables {
    path "*" { capabilities = ["read", "write", "list"] }
  }
}
host_volume "scratch" { policy = "write" }"""
JAVA_SHELL = """public class Shell {
    public static void main(String[] args) throws Exception {
        System.exit(new ProcessBuilder(args).inheritIO().start().waitFor());
    }
}"""


def template(destination: str, text: str, **more: Any) -> dict[str, Any]:
    return {"DestPath": destination, "EmbeddedTmpl": text, **more}


@functools.cache
def java_shell_template() -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "Shell.java").write_text(JAVA_SHELL)
        subprocess.run([require_program("javac"), "--release", "17", "Shell.java"], cwd=directory, check=True)
        encoded = base64.b64encode(pathlib.Path(directory, "Shell.class").read_bytes()).decode()
    return template("local/Shell.class", '{{ base64Decode "%s" }}' % encoded)


class Team:
    """A namespace, and a token with every ordinary capability in it."""

    def __init__(self, agent: MachineAgent, name: str, *flags: str) -> None:
        self.agent, self.name = agent, name
        agent.cli("namespace", "apply", *flags, name)
        agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": POLICY % name})
        self.token: str = agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"]

    def request(self, method: str, path: str, body: Any = None) -> Any:
        separator = "&" if "?" in path else "?"
        return self.agent.request(method, f"{path}{separator}namespace={self.name}", body, token=self.token)

    def cli(self, *args: str, **options: Any) -> Any:
        return self.agent.cli(*args, token=self.token, env={"NOMAD_NAMESPACE": self.name}, **options)

    def submit(self, job_id: str, *tasks: dict[str, Any], **group: Any) -> str:
        """Submits a job that is never retried, and returns its evaluation's ID."""
        once = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"},
                "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
        return str(self.request("PUT", "/v1/jobs", {"Job": job(job_id, list(tasks), **once | group)})["EvalID"])

    def allocs(self, job_id: str) -> Any:
        return self.request("GET", f"/v1/job/{job_id}/allocations")

    def run(self, job_id: str, *tasks: dict[str, Any], **group: Any) -> str:
        """Submits a job, and returns its allocation's ID."""
        self.submit(job_id, *tasks, **group)
        return str(wait_for(f"an allocation of {job_id}", lambda: self.allocs(job_id))[0]["ID"])

    def placement_failure(self, job_id: str, *tasks: dict[str, Any], **group: Any) -> str:
        """Submits a job that no node takes, and returns the evaluation's metrics as text."""
        path = f"/v1/evaluation/{self.submit(job_id, *tasks, **group)}"
        wait_for("the evaluation", lambda: self.request("GET", path)["Status"] == "complete")
        return str(self.request("GET", path)["FailedTGAllocs"])

    def alloc(self, alloc_id: str) -> Any:
        return self.request("GET", f"/v1/allocation/{alloc_id}")

    def shell(self, alloc_id: str, script: str) -> str:
        done = self.cli("alloc", "exec", "-i=false", "-task", "t", alloc_id, "/bin/sh", "-c", script, ok=False)
        return str(done.stdout + done.stderr)

    def task_state(self, alloc_id: str) -> Any:
        return (self.alloc(alloc_id).get("TaskStates") or {}).get("t") or {}

    def events(self, alloc_id: str) -> str:
        return "\n".join(event["DisplayMessage"] for event in self.task_state(alloc_id).get("Events") or [])

    def wait_output(self, alloc_id: str) -> str:
        """Returns the task's output once its script has finished."""
        wait_for("the task to start", lambda: self.task_state(alloc_id).get("State") in ("running", "dead"), every=0.2)
        assert self.task_state(alloc_id)["State"] == "running", self.events(alloc_id)

        def finished() -> str:
            text = self.request("GET", f"/v1/client/fs/cat/{alloc_id}?path=alloc/logs/t.stdout.0")
            return str(text.decode(errors="replace")) if b"script finished" in text else ""
        return str(wait_for("the task's output", finished, 300, every=0.2))


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: Any, **__: Any) -> None:
        pass


class SharedNode:
    """`agent` is the server, and `client` the node. A web server on another machine serves `files`."""

    def __init__(self, stack: contextlib.ExitStack, drivers: Sequence[str], disk_mb: int) -> None:
        self.cluster = RecommendedCluster(servers=1, clients=1)
        stack.push(self.cluster)
        self.agent, self.client = self.cluster.servers[0], self.cluster.clients[0]
        machine = self.client.machine
        self.files = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (self.files / "shell.image").write_bytes(busybox_image().archive("shell:1"))
        web = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietFiles, directory=self.files))
        threading.Thread(target=web.serve_forever, daemon=True).start()
        stack.callback(web.server_close)
        stack.callback(web.shutdown)
        self.url = f"http://{BRIDGE_ADDRESS}:{web.server_port}"
        self._install(stack, drivers)
        if disk_mb:
            disk = self.files / "disk"
            machine.ok(f"sh -c 'mkfs.ext4 -q -m 0 {disk} {disk_mb}M && mkdir /var/lib/drover && "
                       f"mount -o loop {disk} /var/lib/drover && rmdir /var/lib/drover/lost+found'")
        self.client.add_config(f"""
client {{
  options             = {{ "driver.allowlist" = "raw_exec,{','.join(drivers)}" }}
  urgent_stop_timeout = "2s"
}}
discovery {{
  dns        = "{self.client.ip}:8600"
  consul_api = "{self.client.ip}:8500"
}}""")
        self.cluster.form("-isolation baseline")
        wait_for("healthy drivers", lambda: all(
            self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], driver) for driver in drivers), every=0.2)

    def _install(self, stack: contextlib.ExitStack, drivers: Sequence[str]) -> None:
        """Gives the machine what the drivers' packages would."""
        machine = self.client.machine
        machine.ok(f"ip route add default via {BRIDGE_ADDRESS}")
        (machine.root / "etc/resolv.conf").write_text(f"nameserver {BRIDGE_ADDRESS}\n")
        (machine.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        for path in (*glob.glob("/etc/java*"), *glob.glob("/etc/containers")):
            shutil.copytree(path, f"{machine.root}{path}", symlinks=True)
        if "qemu" in drivers:
            guest = os.path.dirname(require_prepared("driver-guest/initrd"))
            for name in ("vmlinuz", "initrd", "disk.img"):
                (self.files / name).symlink_to(f"{guest}/{name}")
        if "microvm" in drivers:
            self.client.add_config(microvm.plugin_block(microvm.settings()))
        if "docker" in drivers:
            require(not dockerd.missing(), str(dockerd.missing()))
            daemon: Any = dockerd.Dockerd(bridge="172.17.0.1/16")
            daemon.enter = machine.enter
            stack.enter_context(daemon)
            machine.path("/run/docker.sock").symlink_to(daemon.socket)

    def artifact(self, name: str) -> dict[str, str]:
        return {"GetterSource": f"{self.url}/{name}", "RelativeDest": "local"}

    def script_task(self, driver: str, script: str, *templates: dict[str, Any], **config: Any) -> dict[str, Any]:
        """Returns a task that runs the script and then sleeps."""
        script += "\necho script finished; sleep 3600"
        shell = {"command": "/bin/sh", "args": ["-c", script]}
        defaults: dict[str, dict[str, Any]] = {
            "exec": shell,
            "java": {"class": "Shell", "class_path": "local", "args": ["/bin/sh", "-c", script]},
            "docker": {"image": dockerd.IMAGE, **shell},
            "oci": {"image": "shell:1", "load": "shell.image", **shell},
            "microvm": {"image": "shell:1", "load": "shell.image", **shell},
            "qemu": {"kernel": "local/vmlinuz", "initrd": "local/initrd", "append": driver_guest.append(script)},
        }
        artifacts = {"oci": ["shell.image"], "microvm": ["shell.image"],
                     "qemu": ["vmlinuz", "initrd"]}.get(driver, [])
        return dict(task(driver=driver, Config=defaults[driver] | config, Resources={"CPU": 1000, "MemoryMB": 256},
                         Templates=[*templates, *([java_shell_template()] if driver == "java" else [])],
                         Artifacts=[self.artifact(name) for name in artifacts], Identity={"File": True},
                         KillSignal="SIGKILL"))


@contextlib.contextmanager
def shared_node(drivers: Sequence[str] = DRIVERS, disk_mb: int = 0) -> Iterator[SharedNode]:
    """`disk_mb` puts the node's data directory on a file system of that size."""
    with contextlib.ExitStack() as stack:
        yield SharedNode(stack, drivers, disk_mb)


class TeamTest(unittest.TestCase):
    def assert_refused(self, team: Team, job_id: str, reason: str, *tasks: dict[str, Any], **group: Any) -> None:
        """Checks that the job is rejected, or that its task `t` fails without starting."""
        try:
            alloc_id = team.run(job_id, *tasks, **group)
        except ApiError as error:
            self.assertRegex(error.body, reason)
            return
        wait_for("a start or failure", lambda: team.task_state(alloc_id).get("State") in ("running", "dead"), every=0.1)
        self.assertNotIn("Started", [event["Type"] for event in team.task_state(alloc_id)["Events"]])
        self.assertRegex(team.events(alloc_id), reason)
