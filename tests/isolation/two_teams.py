# SPDX-License-Identifier: Apache-2.0
"""A node with ACLs and TLS that two teams, red and blue, share. Helpers run a shell script under each driver."""
import base64
import contextlib
import os
import pathlib
import subprocess
import tempfile
from typing import Any, Iterator

import dockerd
import driver_guest
from certificates import certificates
from drover import free_ports, job, task, wait_for
from image_builder import busybox_image
from image_registry import ImageRegistry
from require import require, require_prepared, require_program
from secure_cluster import SecureAgent

DRIVERS = ("exec", "java", "docker", "oci", "qemu")
POLICY = """namespace "%s" {
  policy = "write"
  variables {
    path "*" { capabilities = ["read", "write", "list"] }
  }
}"""
JAVA_SHELL = """public class Shell {
    public static void main(String[] args) throws Exception {
        System.exit(new ProcessBuilder(args).inheritIO().start().waitFor());
    }
}"""


def template(destination: str, text: str, **more: Any) -> dict[str, Any]:
    return {"DestPath": destination, "EmbeddedTmpl": text, **more}


def java_shell_template() -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "Shell.java").write_text(JAVA_SHELL)
        subprocess.run([require_program("javac"), "Shell.java"], cwd=directory, check=True)
        encoded = base64.b64encode(pathlib.Path(directory, "Shell.class").read_bytes()).decode()
    return template("local/Shell.class", '{{ base64Decode "%s" }}' % encoded)


class Team:
    """A namespace, and a token with every ordinary capability in it."""

    def __init__(self, agent: SecureAgent, name: str) -> None:
        self.agent, self.name = agent, name
        agent.put(f"/v1/namespace/{name}", {"Name": name})
        agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": POLICY % name})
        self.token: str = agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"]

    def request(self, method: str, path: str, body: Any = None) -> Any:
        separator = "&" if "?" in path else "?"
        return self.agent.request(method, f"{path}{separator}namespace={self.name}", body, token=self.token)

    def run(self, job_id: str, only_task: dict[str, Any], **group: Any) -> str:
        """Submits a job that is never retried, and returns its allocation's ID."""
        self.request("PUT", "/v1/jobs", {"Job": job(
            job_id, [only_task], RestartPolicy={"Attempts": 0, "Mode": "fail"},
            ReschedulePolicy={"Attempts": 0, "Unlimited": False}, **group)})
        allocs = wait_for(f"an allocation of {job_id}", lambda: self.request("GET", f"/v1/job/{job_id}/allocations"))
        return str(allocs[0]["ID"])

    def task_state(self, alloc_id: str) -> Any:
        return (self.request("GET", f"/v1/allocation/{alloc_id}").get("TaskStates") or {}).get("t") or {}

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


class SharedNode:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        require(not dockerd.missing(), str(dockerd.missing()))
        self.guest = os.path.dirname(require_prepared("driver-guest/initrd"))
        self.java_shell = java_shell_template()
        docker = stack.enter_context(dockerd.Dockerd())
        self.dns_port, self.consul_port = free_ports(2)
        self.agent = agent = SecureAgent()
        stack.push(agent)
        registry = stack.enter_context(ImageRegistry(password=False))
        self.image = registry.push("shell:1", busybox_image())
        agent.env.update(registry.env)
        agent.secure(stack.enter_context(certificates()), "server")
        # Make the agent's directory part of what exec and java tasks can see, as /etc/drover.d is in a real
        # installation.
        os.chmod(agent.dir, 0o755)
        visible = [path for path in ("/bin", "/etc", "/lib", "/lib64", "/usr") if os.path.exists(path)]
        chroot = "".join(f'"{path}" = "{path}"\n' for path in visible)
        agent.add_config(f"""
client {{
  chroot_env {{
    {chroot}"{agent.dir}" = "/host"
  }}
}}
discovery {{
  dns        = "{self.dns_port}"
  consul_api = "{self.consul_port}"
}}
plugin "java" {{
  config {{ allow_caps = ["net_bind_service"] }}
}}
plugin "docker" {{
  config {{
    endpoint   = "unix://{docker.socket}"
    allow_caps = []
    allowed_modes {{
      devices      = ["/dev/pts/*"]
      network      = []
      security_opt = []
    }}
  }}
}}
plugin "qemu" {{
  config {{
    image_paths    = ["{self.guest}"]
    args_allowlist = ["-smp"]
  }}
}}""")
        agent.launch()
        wait_for("a leader", lambda: agent.get("/v1/status/leader"))
        agent.token = agent.put("/v1/acl/bootstrap")["SecretID"]
        wait_for("healthy drivers", lambda: any(
            all(agent.driver_healthy(node, driver) for driver in DRIVERS)
            for node in agent.get("/v1/nodes")), every=0.2)
        stack.callback(agent.stop_jobs)
        self.red, self.blue = Team(agent, "red"), Team(agent, "blue")

    def script_task(self, driver: str, script: str, *templates: dict[str, Any], **config: Any) -> dict[str, Any]:
        """Returns a task that runs the script and then sleeps."""
        script += "\necho script finished; sleep 3600"
        defaults: dict[str, dict[str, Any]] = {
            "exec": {"command": "/bin/sh", "args": ["-c", script]},
            "java": {"class": "Shell", "class_path": "local", "args": ["/bin/sh", "-c", script]},
            "docker": {"image": dockerd.IMAGE, "network_mode": "none", "command": "/bin/sh", "args": ["-c", script]},
            "oci": {"image": self.image, "command": "/bin/sh", "args": ["-c", script]},
            "qemu": {"kernel": f"{self.guest}/vmlinuz", "initrd": f"{self.guest}/initrd",
                     "append": driver_guest.append(script)},
        }
        return dict(task(driver=driver, Config=defaults[driver] | config, Resources={"CPU": 1000, "MemoryMB": 256},
                         Templates=[*templates, *([self.java_shell] if driver == "java" else [])],
                         Identity={"File": True}))


@contextlib.contextmanager
def shared_node() -> Iterator[SharedNode]:
    with contextlib.ExitStack() as stack:
        yield SharedNode(stack)
