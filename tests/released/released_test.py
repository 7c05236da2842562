#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that every release's fixtures are intact and its commands still exist, and that the data directory and SDK
plugins of the first release (commit b758592) still work."""
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from drover import BUILD, DROVER, Agent, job, task, wait_for
from release import ABSENT, PLACE, ROOT, Difference, Release
from servers import Server, agree, wait_voters

RELEASE = Release("b758592")
ALL_RELEASES = [Release(path.parent.name) for path in ROOT.glob("*/cli.json")]
HERE = RELEASE.directory
REQUESTS = {
    "jobs": "/v1/jobs", "allocations": "/v1/allocations", "deployments": "/v1/deployments",
    "evaluations": "/v1/evaluations", "nodes": "/v1/nodes", "job_web": "/v1/job/web",
    "job_web_versions": "/v1/job/web/versions", "job_web_deployments": "/v1/job/web/deployments",
    "job_once_allocations": "/v1/job/once/allocations",
    "operator_scheduler_configuration": "/v1/operator/scheduler/configuration",
}


def differences(agent: Any) -> list[Difference]:
    """Returns the differences between the recorded responses and the agent's. A field that was recorded as null may
    have any value now, but must still be present."""
    return [one for name, path in REQUESTS.items() for one in RELEASE.compare(name, agent.get(path))
            if one.recorded is not None or one.current == ABSENT]


class Released(unittest.TestCase):
    agent: Any

    def setUp(self) -> None:
        shutil.rmtree(PLACE, ignore_errors=True)
        os.makedirs(os.path.join(PLACE, "volume"))
        RELEASE.extract(os.path.join(PLACE, "data"))
        agent = Agent(data_dir=os.path.join(PLACE, "data"))
        shutil.rmtree(agent.dir)
        agent.dir, agent.config, agent.log_path = PLACE, f"{PLACE}/agent.hcl", f"{PLACE}/agent.log"
        agent.cgroup = "drover-released"
        self.agent = agent
        self.addCleanup(agent.destroy)

    def start(self, client: bool) -> None:
        with open(os.path.join(HERE, "agent.hcl"), encoding="utf-8") as file:
            text = file.read()
        for name in ("http", "rpc", "serf"):
            text = re.sub(rf"\b({name}\s*=) 29\d+", rf"\1 {getattr(self.agent, name)}", text)
        if not client:
            text = re.sub(r"(client \{\s*enabled\s*=) true", r"\1 false", text)
        with open(self.agent.config, "w", encoding="utf-8") as file:
            file.write(text)
        self.agent.start(ready=client)
        wait_for("the server", lambda: self.agent.get("/v1/status/leader"))

    def test_server_responses_are_unchanged(self) -> None:
        self.start(client=False)
        self.assertEqual(differences(self.agent), [])

    def test_client_restarts_its_tasks(self) -> None:
        """The old version's processes are gone, as after a reboot. Its tasks restart in the same allocations."""
        self.start(client=True)
        self.assertEqual([node["ID"] for node in self.agent.get("/v1/nodes")],
                         [node["ID"] for node in RELEASE.response("nodes")])
        running = {a["ID"] for a in RELEASE.response("allocations") if a["ClientStatus"] == "running"}
        # Wait for each task to get a new start time. Waiting for the state "running" would not do, since the recorded
        # data already has that state.
        for alloc in RELEASE.response("allocations"):
            for name, state in alloc["TaskStates"].items():
                if state["State"] == "running":
                    wait_for("the task restarts", lambda: self.agent.get(
                        f"/v1/allocation/{alloc['ID']}")["TaskStates"][name]["StartedAt"] != state["StartedAt"])
        for name in ("web", "everywhere"):
            self.agent.wait_running(name, 3 if name == "web" else 1)
        now = {a["ID"]: a for a in self.agent.get("/v1/allocations")}
        self.assertLessEqual({a["ID"] for a in RELEASE.response("allocations")}, set(now))
        self.assertEqual({key for key, a in now.items() if a["ClientStatus"] == "running"}, running)
        ended = RELEASE.response("job_once_allocations")[0]["ID"]
        with open(self.agent.log_files(ended, "t")[0], "rb") as file:
            self.assertEqual(self.agent.get(f"/v1/client/fs/logs/{ended}?task=t&type=stdout&plain=true"), file.read())
        # The restored tasks can be stopped, and leave no shim behind.
        for name in ("web", "everywhere"):
            self.agent.delete(f"/v1/job/{name}?purge=true")
        wait_for("the tasks' end", lambda: not self.agent.find_processes("drover-shim"))


class Cluster(unittest.TestCase):
    def test_the_server_becomes_one_of_three(self) -> None:
        old, *new = servers = [Server(name) for name in ("old", "b", "c")]
        for server in servers:
            self.addCleanup(server.destroy)
            server.expect(3, servers)
        RELEASE.extract(old.data_dir, "server")
        for server in servers:
            server.start(ready=False)
        wait_voters(servers, 3)
        old.kill9()
        self.assertEqual(differences(agree(new, but=old.rpc_address)), [])


class Interfaces(unittest.TestCase):
    def test_fixtures_are_unchanged(self) -> None:
        found = {f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.relative_to(ROOT)}"
                 for release in ALL_RELEASES for path in release.directory.rglob("*") if path.is_file()}
        self.assertEqual(found, set((ROOT / "SHA256SUMS").read_text().splitlines()))

    def test_commands_keep_their_flags(self) -> None:
        commands: dict[str, set[str]] = {}
        for release in ALL_RELEASES:
            for command, flags in release.load("cli.json").items():
                commands.setdefault(command, set()).update(flags)
        missing = []
        for command, flags in commands.items():
            done = subprocess.run([DROVER, *command.split(), "-help"], capture_output=True, text=True, check=False)
            text = done.stdout + done.stderr
            if not re.search(rf"Usage: drover (job )?{command}\b", text):  # `run` is an alias of `job run`
                missing.append(command)
            missing += [f"{command} {flag}" for flag in flags - set(re.findall(r"(?<![\w-])-[A-Za-z][\w-]*", text))]
        self.assertEqual(missing, [])

    def test_slurm_commands_keep_their_options(self) -> None:
        recorded = [(command, options) for path in ROOT.glob("*/index.json")
                    for command, options in json.loads(path.read_text()).get("slurm_options", {}).items()]
        self.assertTrue(recorded)
        for command, options in recorded:
            text = subprocess.check_output([DROVER, "slurm", command, "--help"], text=True)
            listed = re.findall(r"[\w-]+", " ".join(re.findall(r"(?m)^  -.*", text)))
            self.assertEqual(set(options) - set(listed), set(), command)

    def test_a_plugin_written_against_the_sdk(self) -> None:
        folder = tempfile.mkdtemp(prefix="drover-released-sdk-")
        self.addCleanup(shutil.rmtree, folder)
        prefix, out = os.path.join(folder, "prefix"), os.path.join(folder, "out")
        for command in (["cmake", "--install", BUILD, "--prefix", prefix, "--component", "plugin-sdk"],
                        ["cmake", "-S", os.path.join(HERE, "driver"), "-B", out, f"-DCMAKE_PREFIX_PATH={prefix}"],
                        ["cmake", "--build", out]):
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, done.stdout[-4000:] + done.stderr[-4000:])
        config = f'plugin_dir = "{out}"\nplugin "drover-driver-script" {{ config {{ shells = ["/bin/sh"] }} }}'
        with Agent(config) as agent:
            wait_for("the driver", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "script"))
            agent.run_job(job("s", [task("t", driver="script", Config={"script": "exit 0"})], kind="batch"))
            agent.wait_status("s", "complete")


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
