# SPDX-License-Identifier: Apache-2.0
"""What containers receive for their devices, under real runc and dockerd: CDI edits, shared memory and MPS."""
import json
import os
import socket
import stat
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, busybox_root, missing
from drover import BUILD, Agent, job, task, wait_for
from image_builder import busybox_image
from image_registry import ImageRegistry
from require import require, require_program

H100, T4, CARD = {"Name": "nvidia/gpu/H100"}, {"Name": "nvidia/gpu/T4"}, {"Name": "acme/card"}
STAGES = ["prestart", "createRuntime", "createContainer", "poststart", "poststop"]
# Like NVIDIA's hooks, this finds the container's root through the state on stdin, and creates a link in it.
HOOK = """#!/bin/sh -e
echo "$1$FROM_JOB" >>"$(dirname "$0")/stages"
[ "$1" = createContainer ] || exit 0
bundle=$(sed 's/.*"bundle":"\\([^"]*\\)".*/\\1/')
root=$(sed -n '/"root": {/{n;s/.*: "\\(.*\\)",/\\1/p}' "$bundle/config.json")
ln -s libcard.so.1 "${root:?}/etc/card/libcard.so"
chmod 777 "$root/etc/card"
"""
CONFIG = """
client {{
  options = {{ "gpu.visible_devices" = "index" }}
}}
plugin "nvidia" {{
  config {{
    mps_pipe_directory = "{dir}/mps"
    fingerprint_period = "200ms"
  }}
}}
plugin "pci" {{
  config {{
    rule {{
      name     = "acme/card/one"
      paths    = ["/dev/full"]
      cdi_kind = "example.com/card"
    }}
    rule {{
      name  = "acme/closed/one"
      paths = ["{closed}"]
    }}
  }}
}}
plugin "exec" {{
  config {{
    image_paths = ["{dir}"]
  }}
}}
plugin "docker" {{
  config {{
    endpoint = "unix://{docker}"
  }}
}}
"""


class Containers(unittest.TestCase):
    agent: Any
    dir: Path
    image: str
    closed = f"/dev/drover-test-{uuid.uuid4().hex}"

    @classmethod
    def setUpClass(cls) -> None:
        require(not missing(), str(missing()))
        cls.dir = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for name in ("image", "mps"):
            (cls.dir / name).mkdir()
        subprocess.run(["tar", "x", "-C", cls.dir / "image"], input=busybox_root(), check=True)
        (cls.dir / "library").write_text("library\n")
        (cls.dir / "hook").write_text(HOOK)
        (cls.dir / "hook").chmod(0o755)
        os.mknod(cls.dir / "node", stat.S_IFCHR | 0o644, os.stat("/dev/zero").st_rdev)
        os.mknod(cls.closed, stat.S_IFCHR, os.stat("/dev/zero").st_rdev)
        cls.addClassCleanup(os.unlink, cls.closed)
        os.chown(cls.closed, 0, 4242)
        os.chmod(cls.closed, 0o660)
        (cls.dir / "gpus").write_text("gpu uuid=GPU-a name=H100 bus=1 mib=81920\n"
                                      "gpu uuid=GPU-b name=T4 bus=2 mib=16384\n")
        control = cls.enterClassContext(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
        control.bind(f"{cls.dir}/mps/control")
        control.listen()
        daemon = cls.enterClassContext(Dockerd(gpus=True))
        env = {"LD_LIBRARY_PATH": f"{BUILD}/lib/drover/fake-nvml", "DROVER_FAKE_GPUS": str(cls.dir / "gpus")}
        registry = cls.enterClassContext(ImageRegistry(password=False))
        cls.image = registry.push("shell:1", busybox_image())
        env |= registry.env
        config = CONFIG.format(dir=cls.dir, docker=daemon.socket, closed=cls.closed)
        cls.agent = cls.enterClassContext(Agent(config, env=env))

    def install(self, kind: str, devices: dict[str, Any], **common: Any) -> Path:
        """Installs a CDI specification for the duration of the test."""
        path = Path("/run/cdi/drover-test.json")
        path.parent.mkdir(exist_ok=True)
        self.addCleanup(path.unlink)
        path.write_text(json.dumps({"cdiVersion": "0.7.0", "kind": kind, "containerEdits": common, "devices": [
            {"name": name, "containerEdits": edits} for name, edits in devices.items()]}))
        return path

    def install_cards(self, kind: str, names: list[str], stages: list[str]) -> None:
        devices: Any = {name: {"env": [f"CARD={i}"],
                               "deviceNodes": [{"path": f"/dev/card{i}", "hostPath": f"{self.dir}/node"}]}
                        for i, name in enumerate(names)}
        if kind == "example.com/card":
            devices[names[0]]["deviceNodes"] = [{"path": "/dev/card0", "hostPath": "/dev/full"}]
        self.install(kind, devices, additionalGids=[4242], mounts=[
            {"hostPath": f"{self.dir}/library", "containerPath": "/etc/card/libcard.so.1", "options": ["ro", "bind"]},
            {"hostPath": "tmpfs", "containerPath": "/scratch", "type": "tmpfs", "options": ["mode=1777"]},
        ], hooks=[{"hookName": stage, "path": f"{self.dir}/hook", "args": ["hook", stage]} for stage in stages])

    def submit(self, script: str, wanted: list[Any], driver: str = "exec", env: Any = None, **config: Any) -> str:
        name = uuid.uuid4().hex
        if driver == "docker":
            config.update(image=IMAGE, network_mode="none")
        if driver == "oci":
            config.update(image=self.image, network_mode="none")
        if script:
            config.update(command="/bin/sh", args=["-ec", script])
        spec = task(driver=driver, Config=config, Env=env,
                    Resources={"CPU": 1000, "MemoryMB": 256, "Devices": wanted})
        self.agent.run_job(job(name, [spec], kind="batch", RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        return name

    def result(self, name: str) -> str:
        """Returns the output of a job that completes, or the events and errors of one that fails."""
        alloc, = wait_for("the job to end", lambda: [
            alloc for alloc in self.agent.allocs(name) if alloc["ClientStatus"] in ("complete", "failed")])
        if alloc["ClientStatus"] == "failed":
            events = [event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"]]
            return "\n".join([*events, self.agent.cli("alloc", "logs", "-stderr", alloc["ID"], ok=False).stdout])
        return str(wait_for("its output", lambda: self.agent.cli("alloc", "logs", alloc["ID"]).stdout)).strip()

    def test_exec_and_oci_apply_the_edits_and_hooks_of_their_own_gpu(self) -> None:
        self.install_cards("nvidia.com/gpu", ["GPU-a", "GPU-b"], STAGES)
        script = ("touch /scratch/x; id -G | grep -q 4242; head -c1 /dev/card1 >/dev/null;"
                  "echo $CARD /dev/card* $(cat /etc/card/libcard.so) $(touch /etc/card/x && echo rw || echo ro)")
        image, stages = f"{self.dir}/image", self.dir / "stages"
        roots: list[Any] = [({}, "ro"), ({"image_dir": image}, "ro"), ({"driver": "oci"}, "rw"),
                            ({"image_dir": image, "readonly_rootfs": False}, "rw")]
        for config, mode in roots:
            with self.subTest(config):
                stages.write_text("")
                name = self.submit(script, [T4], env={"FROM_JOB": " has the job's environment"}, **config)
                self.assertEqual(self.result(name), f"1 /dev/card1 library {mode}")
                wait_for("the last hook", lambda: "poststop" in stages.read_text())
                self.assertEqual(stages.read_text().splitlines(), STAGES)
        self.assertFalse(Path("/etc/card").exists() or Path(image, "etc/card").exists())

    def test_oci_needs_a_specification_for_an_nvidia_gpu(self) -> None:
        def uncovered() -> list[str]:
            groups = self.agent.get("/v1/nodes?resources=true")[0]["NodeResources"]["Devices"]
            return [group["Name"] for group in groups if "cdi_missing" in (group.get("Attributes") or {})]
        wait_for("the attribute", lambda: uncovered() == ["H100", "T4"])
        path = self.install("nvidia.com/gpu", {"GPU-a": {"env": ["CARD=0"]}})
        wait_for("the covered GPU", lambda: uncovered() == ["T4"])
        name = self.submit("echo $CARD", [T4], "oci")
        wait_for("the reason", lambda: "no CDI specification" in self.agent.cli("job", "status", name).stdout)
        path.write_text(path.read_text().replace("GPU-a", "GPU-b"))
        self.assertEqual(self.result(name), "0")

    def test_java_applies_the_edits(self) -> None:
        require_program("java")
        self.install("nvidia.com/gpu", {"GPU-a": {"env": ["JAVA_TOOL_OPTIONS=-XX:+PrintCommandLineFlags"]}})
        config: Any = {"class": "Unused", "jvm_options": ["-version"]}
        self.assertIn("-XX:+PrintCommandLineFlags", self.result(self.submit("", [H100], "java", **config)))

    def test_docker_applies_the_edits(self) -> None:
        self.install_cards("example.com/card", ["0", "1"], [])
        script = "touch /scratch/x; id -G | grep -q 4242; echo $CARD /dev/card* $(cat /etc/card/libcard.so.1)"
        self.assertEqual(self.result(self.submit(script, [CARD], "docker")), "0 /dev/card0 library")

    def test_a_job_cannot_name_cdi_devices(self) -> None:
        self.install_cards("nvidia.com/gpu", ["GPU-a"], [])
        script, name = "echo /dev/card*", "nvidia.com/gpu=GPU-a"
        env = {"NVIDIA_VISIBLE_DEVICES": name}
        mount = {"type": "tmpfs", "target": "/var/run/nvidia-container-devices/cdi/nvidia.com/gpu/GPU-a"}
        self.assertEqual(self.result(self.submit(script, [], env=env)), "/dev/card*")
        self.assertIn("names a CDI device", self.result(self.submit(script, [], "docker", env)))
        self.assertIn("names a CDI device", self.result(self.submit(script, [], "docker", mount=[mount])))
        self.assertIn("does not exist", self.result(self.submit(script, [], "docker", devices=[{"host_path": name}])))

    def test_a_failing_hook_or_an_invalid_file_fails_the_task_with_the_reason(self) -> None:
        hook = {"hookName": "createRuntime", "path": "/bin/sh", "args": ["sh", "-c", "echo no firmware >&2; exit 1"]}
        path = self.install("example.com/card", {"0": {"deviceNodes": [{"path": "/dev/full"}], "hooks": [hook]}})
        self.assertIn("no firmware", self.result(self.submit("echo ran", [CARD])))
        path.write_text('{"cdiVersion": "0.7.0",\n"kind": "card"}')
        self.assertIn("json: line 2: kind: expected vendor/class", self.result(self.submit("echo ran", [CARD])))

    def test_two_device_blocks_and_shared_memory_as_large_as_the_task(self) -> None:
        script = ("dd if=/dev/zero of=/dev/shm/batch bs=1M count=100;"
                  "echo $CUDA_VISIBLE_DEVICES $NVIDIA_VISIBLE_DEVICES")
        for driver in ("exec", "docker"):
            self.assertEqual(self.result(self.submit(script, [H100, T4], driver)), "0,1 GPU-a,GPU-b")
        own = self.submit(script, [H100, T4], env={"CUDA_VISIBLE_DEVICES": "1,0"})
        self.assertEqual(self.result(own), "1,0 GPU-a,GPU-b")

    def test_submit_selects_a_gpu_and_names_it(self) -> None:
        submit = ("submit", "-gpus", "1", "-memory", "64M")
        for flag, model in (("-gpu-model=h100", "H100"), ("-gpu-memory=17G", "T4"), ("-gpu-memory=20G", "H100")):
            self.assertIn(f"Using 1 x {model} on", self.agent.cli(*submit, flag, "true").stderr)
        self.assertIn("device.attr.kind", self.agent.cli(*submit, "-print-hcl", "true").stdout)
        self.assertNotIn("device.attr.kind", self.agent.cli(*submit, "-gpu-model=h10", "-print-hcl", "true").stdout)

    def test_mps_clients_share_memory_with_a_listening_daemon(self) -> None:
        shares = [{**H100, "Memory": "2 GiB"}, {**T4, "Memory": "1 GiB"}]
        segment = self.enterContext(tempfile.NamedTemporaryFile(dir="/dev/shm"))
        script = (f"test -f {segment.name}; test -S $CUDA_MPS_PIPE_DIRECTORY/control;"
                  "echo $CUDA_MPS_PINNED_DEVICE_MEM_LIMIT")
        for driver in ("exec", "docker"):
            self.assertEqual(self.result(self.submit(script, shares, driver)), "0=2048M,1=1024M")

    def test_a_user_can_open_a_device_that_is_closed_on_the_host(self) -> None:
        self.agent.cli("namespace", "apply", "-isolation", "restricted", "strict")
        os.chmod(self.agent.dir, 0o711)
        for namespace, driver in (("default", "raw_exec"), ("default", "docker"), ("default", "oci"),
                                  ("strict", "exec"), ("strict", "oci")):
            config = {"command": "/bin/sh", "args": ["-ec", f"echo >{self.closed}"]}
            if driver in ("docker", "oci"):
                config["image"] = IMAGE if driver == "docker" else self.image
            spec = task(driver=driver, Config=config, User="nobody" if namespace == "default" else "",
                        Resources={"CPU": 1000, "MemoryMB": 64, "Devices": [{"Name": "closed"}]})
            once = job(driver, [spec], kind="batch", RestartPolicy={"Attempts": 0, "Mode": "fail"},
                       ReschedulePolicy={"Attempts": 0, "Unlimited": False}, Networks=[{"Mode": "none"}])
            if driver == "docker":
                del once["TaskGroups"][0]["Networks"]
                config["network_mode"] = "none"
            with self.subTest(f"{driver} in {namespace}"):
                self.agent.cli("job", "run", "-wait", "-json", "-", stdin=json.dumps(once | {"Namespace": namespace}))


if __name__ == "__main__":
    unittest.main()
