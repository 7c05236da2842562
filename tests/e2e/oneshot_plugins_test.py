# SPDX-License-Identifier: Apache-2.0
"""Plugins for secrets and for host volumes: shell scripts in the folders of a real agent."""
import os
import signal
import sys
import unittest
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import Agent, job, task, wait_for  # noqa: E402

SECRETS = """
case "$1 $2" in
"fingerprint ") echo '{"type": "secrets", "version": "1.2.3"}' ;;
"fetch db") echo "{\\"result\\": {\\"password\\": \\"hunter2 $NOMAD_NAMESPACE $NOMAD_JOB_ID $KEY\\"}}" ;;
"fetch plain") echo hunter2; echo hunter2 >&2 ;;
"fetch locked") echo "{\\"error\\": \\"$KEY does not fit\\"}" ;;
"fetch slow") echo $$ > "$0.pid"; exec sleep 600 ;;
esac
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
        self.assertIn('secrets plugin "safe", fetch: it printed 8 bytes that are no JSON', self.failure("plain"))
        self.assertIn("it says: (a secret) does not fit", self.failure("locked"))
        self.assertIn('"LD_PRELOAD"', self.failure("preload"))
        pid = wait_for("the slow one", lambda: content(plugin + ".pid").strip())
        agent.cli("job", "stop", "-detach", "slow")
        wait_for("its end", lambda: not os.path.exists(f"/proc/{pid}"), 30)
        for secret in ("hunter2", "sesame"):
            self.assertNotIn(secret, agent.log() + str(agent.get("/v1/allocations")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
