# SPDX-License-Identifier: Apache-2.0
"""Plugins for secrets and for host volumes: shell scripts in the folders of a real agent."""
import os
import signal
import unittest
from typing import Any

from drover import Agent, job, task, wait_for

SECRETS = """
case "$1 $2" in
"fingerprint ") echo '{"type": "secrets", "version": "1.2.3"}' ;;
"fetch db") echo "{\\"result\\": {\\"password\\": \\"hunter2 $NOMAD_NAMESPACE $NOMAD_JOB_ID $KEY\\"}}" ;;
"fetch plain") echo hunter2; echo hunter2 >&2 ;;
"fetch locked") echo "{\\"error\\": \\"$KEY does not fit\\"}" ;;
"fetch slow") echo $$ > "$0.pid"; exec sleep 600 ;;
esac
"""
# Logs each call to $0.calls. The files $0.wait and $0.fail make it block or fail.
VOLUMES = """
[ "$1" = fingerprint ] && echo '{"version": "0.1.0"}' && exit
echo "$1 begins" >> "$0.calls"
env | grep ^DHV_ > "$0.$1"
while [ -e "$0.wait" ]; do sleep 0.05; done
echo "$1 ends" >> "$0.calls"
[ -e "$0.fail" ] && echo '{"error": "no disk"}' && exit 1
[ "$1" = delete ] && exec rm -rf "$DHV_CREATED_PATH"
mkdir -p "$DHV_VOLUMES_DIR/of-$DHV_VOLUME_NAME"
echo "{\\"path\\": \\"$DHV_VOLUMES_DIR/of-$DHV_VOLUME_NAME\\", \\"bytes\\": $DHV_CAPACITY_MIN_BYTES}"
"""
VOLUME = """
type = "host"
name = "data"
plugin_id = "%s"
capacity_min = "%s"
capacity_max = "%s"
parameters = { kind = "fast" }
"""
ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}


def content(path: str) -> str:
    try:
        with open(path, encoding="utf-8") as file:
            return file.read()
    except FileNotFoundError:
        return ""


class WithPlugins(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('log_level = "TRACE"')
        self.addCleanup(self.agent.destroy)

    def install(self, name: str, script: str) -> str:
        path = os.path.join(self.agent.data_dir, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write("#!/bin/sh\n" + script)
        os.chmod(path, 0o700)
        return path

    def failure(self, name: str) -> str:
        """The events of a job's task, once it has failed."""
        events = self.agent.wait_status(name, "failed")[0]["TaskStates"]["t"]["Events"]
        return "\n".join(event["DisplayMessage"] for event in events)


class Secrets(WithPlugins):
    def submit(self, path: str, name: str = "", **env: str) -> None:
        blocks: Any = [{"Name": "db", "Provider": "safe", "Path": path,
                        "Env": {"KEY": "${secret.own.key}", "NOMAD_JOB_ID": "another", **env}},
                       {"Name": "own", "Provider": "nomad", "Path": "nomad/jobs"}]
        one = task(command="/bin/sh", args=["-c", "echo $PASSWORD > local/seen; exec sleep 3600"], Secrets=blocks,
                   Env={"PASSWORD": "${secret.db.password}"})
        self.agent.run_job(job(name or path, [one], **ONCE))

    def test_a_task_gets_its_secret_and_nobody_else_sees_it(self) -> None:
        agent = self.agent
        self.install("common_plugins/secrets/broken", "echo 1.0")
        agent.start()
        self.assertIn("it printed a JSON number", agent.log())
        agent.cli("var", "put", "nomad/jobs", "key=sesame")
        self.submit("db")
        wait_for("it finds no node", lambda: "plugins.secrets.safe.version" in agent.cli("job", "status", "db").stdout)
        plugin = self.install("common_plugins/secrets/safe", SECRETS)
        os.kill(agent.process.pid, signal.SIGHUP)
        seen = agent.alloc_dir(agent.wait_running("db", 1)[0]["ID"]) + "/t/local/seen"
        wait_for("the secret", lambda: content(seen) == "hunter2 default db sesame\n")

        configured = task(Secrets=[{"Name": "a", "Provider": "safe", "Path": "a", "Config": {"b": "c"}}])
        self.assertIn("takes env, not config", agent.put("/v1/validate/job", {"Job": job("a", [configured])})["Error"])
        for path in ("slow", "plain", "locked"):
            self.submit(path)
        self.submit("db", "preload", LD_PRELOAD="/none.so")
        self.assertIn('secrets plugin "safe", fetch: it printed 8 bytes that are not JSON', self.failure("plain"))
        self.assertIn("it reported: [redacted] does not fit", self.failure("locked"))
        self.assertIn('"LD_PRELOAD"', self.failure("preload"))
        pid = wait_for("the slow one", lambda: content(plugin + ".pid").strip())
        agent.cli("job", "stop", "-detach", "slow")
        wait_for("its end", lambda: not os.path.exists(f"/proc/{pid}"), 30)
        for secret in ("hunter2", "sesame"):
            self.assertNotIn(secret, agent.log() + str(agent.get("/v1/allocations")))


class Volumes(WithPlugins):
    def setUp(self) -> None:
        super().setUp()
        self.plugin = self.install("host_volume_plugins/disk", VOLUMES)
        self.agent.start()

    def create(self, *flags: str, plugin: str = "disk", size: str = "1KiB", ok: bool = True) -> str:
        file = self.agent.job_file(VOLUME % (plugin, size, size), "volume.hcl")
        done = self.agent.cli("volume", "create", *flags, file, ok=ok)
        return str(done.stdout + done.stderr)

    def volume(self, state: str) -> Any:
        return wait_for(f"the volume is {state}", lambda: next(
            (one for one in self.agent.get("/v1/volumes?type=host") if one["State"] == state), None))

    def set_flag(self, what: str) -> None:
        self.install(f"host_volume_plugins/disk.{what}", "")
        os.chmod(f"{self.plugin}.{what}", 0o600)

    def seen(self, operation: str) -> dict[str, str]:
        return dict(line.split("=", 1) for line in content(f"{self.plugin}.{operation}").splitlines())

    def test_a_volume_is_made_grows_and_is_removed(self) -> None:
        self.assertIn('1 without the plugin "other"', self.create(plugin="other", ok=False))
        self.set_flag("fail")
        self.assertIn('plugin "disk", create: it exited with code 1 and reported: no disk', self.create(ok=False))
        os.remove(self.plugin + ".fail")
        self.create("-id", self.volume("unavailable")["ID"])
        made, root = self.volume("ready"), self.agent.data_dir + "/host_volumes"
        self.assertEqual((made["HostPath"], made["CapacityBytes"]), (root + "/of-data", 1024))
        both = {"DHV_VOLUMES_DIR": root, "DHV_PLUGIN_DIR": os.path.dirname(self.plugin), "DHV_NAMESPACE": "default",
                "DHV_VOLUME_NAME": "data", "DHV_VOLUME_ID": made["ID"], "DHV_NODE_ID": made["NodeID"],
                "DHV_NODE_POOL": "default", "DHV_PARAMETERS": '{"kind":"fast"}'}
        self.assertEqual(self.seen("create"), {**both, "DHV_OPERATION": "create", "DHV_CAPACITY_MIN_BYTES": "1024",
                                               "DHV_CAPACITY_MAX_BYTES": "1024"})
        self.assertIn("2.0 KiB", self.create("-id", made["ID"], size="2KiB"))
        self.assertIn("cannot shrink", self.create("-id", made["ID"], ok=False))
        self.agent.cli("volume", "delete", "data")
        self.assertEqual(self.seen("delete"), {**both, "DHV_OPERATION": "delete", "DHV_CREATED_PATH": made["HostPath"]})
        self.assertEqual(os.listdir(root) + os.listdir(self.agent.data_dir + "/client/volumes"), [])

    def test_a_volume_outlasts_a_killed_agent_and_a_reboot(self) -> None:
        agent, calls = self.agent, self.plugin + ".calls"
        self.set_flag("wait")
        self.create("-detach")
        wait_for("the plugin", lambda: content(calls))
        agent.kill9()
        agent.start()
        os.remove(self.plugin + ".wait")
        path = self.volume("ready")["HostPath"]
        self.assertEqual(content(calls), "create begins\ncreate ends\n" * 2)  # the calls do not overlap

        reader = task(driver="exec", VolumeMounts=[{"Volume": "v", "Destination": "/data"}])
        agent.run_job(job("db", [reader], Volumes={"v": {"Name": "v", "Type": "host", "Source": "data"}}, **ONCE))
        alloc = agent.wait_running("db", 1)[0]["ID"]
        agent.kill9()
        self.set_flag("fail")
        agent.start()
        self.assertIn("no disk", self.volume("unavailable")["Error"])
        self.assertEqual(agent.allocs("db")[0]["ClientStatus"], "running")
        agent.cli("alloc", "restart", alloc, ok=False)
        self.assertIn('volume "data" could not be restored', self.failure("db"))

        agent.kill9()
        for gone in (self.plugin + ".fail", agent.data_dir + "/client/volumes-boot-id"):
            os.remove(gone)
        os.rmdir(path)
        agent.start()
        self.assertTrue(os.path.isdir(path))
        self.volume("ready")


if __name__ == "__main__":
    unittest.main(verbosity=2)
