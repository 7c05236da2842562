# SPDX-License-Identifier: Apache-2.0
"""Variables survive server crashes and key rotation, and are never stored in plaintext."""
import json
import os
import subprocess
import unittest

from drover import Agent, ApiError, wait_for

SECRET = "correct-horse-battery-staple"


class Variables(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('log_level = "TRACE"', client=False)
        self.addCleanup(self.agent.destroy)
        self.start()

    def start(self) -> None:
        self.agent.start(ready=False)
        wait_for("leader", lambda: self.agent.get("/v1/status/leader"))

    def restart(self) -> None:
        self.agent.kill9()
        self.start()

    def password(self) -> str:
        return str(self.agent.cli("var", "get", "-item", "password", "nomad/jobs/web").stdout)

    def keys(self) -> dict[str, str]:
        return {key["KeyID"]: key["State"] for key in self.agent.get("/v1/operator/keyring/keys")}

    def test_a_job_file_from_a_template(self) -> None:
        cli, file, text = self.agent.cli, os.path.join(self.agent.dir, "new.hcl"), 'job "${x}" {}\n'
        self.assertIn("No job templates", cli("job", "init", "-list-templates", ok=False).stderr)
        self.agent.put("/v1/var/nomad/job-templates/web", {"Items": {"template": text}})
        self.agent.put("/v1/var/nomad/job-templates/empty", {"Items": {"description": "none yet"}})
        self.assertEqual(cli("job", "init", "-list-templates").stdout.splitlines()[1:], ["  empty", "  web"])
        self.assertIn('No job template "db"', cli("job", "init", "-template", "db", file, ok=False).stderr)
        self.assertIn('no item "template"', cli("job", "init", "-template", "empty", file, ok=False).stderr)
        cli("job", "init", "-template=web", file)
        with open(file, encoding="utf-8") as written:
            self.assertEqual(written.read(), text)
        self.assertIn("already exists", cli("job", "init", "-template=web", file, ok=False).stderr)

    def test_a_secret_survives_and_is_in_no_file(self) -> None:
        agent = self.agent
        written = json.loads(agent.cli("var", "put", "nomad/jobs/web", "password=-", stdin=SECRET).stdout)
        self.restart()
        self.assertEqual(self.password(), SECRET)
        with self.assertRaises(ApiError) as refused:
            agent.put("/v1/var/nomad/jobs/web?cas=1", {"Items": {"password": "x"}})
        self.assertEqual(refused.exception.code, 409)
        self.assertEqual(json.loads(refused.exception.body), {**written, "Items": {"password": SECRET}})

        lock = agent.put("/v1/var/nomad/jobs/web?lock-acquire", {})["Lock"]
        self.restart()
        self.assertEqual(agent.put("/v1/var/nomad/jobs/web?lock-renew", {"Lock": lock})["Lock"], lock)
        self.assertIn("is locked", agent.cli("var", "put", "-force", "nomad/jobs/web", "a=b", ok=False).stderr)
        # Nomad's Go client sends empty strings for unset durations.
        agent.put("/v1/var/nomad/jobs/web?lock-release", {"Lock": {"ID": lock["ID"], "TTL": "", "LockDelay": ""}})

        old = next(iter(self.keys()))
        agent.cli("operator", "root", "keyring", "rotate", "-full")
        self.restart()
        wait_for("the old key is not needed any more", lambda: self.keys()[old] == "inactive")
        agent.cli("operator", "root", "keyring", "remove", old)
        self.restart()
        self.assertEqual(self.password(), SECRET)
        self.assertEqual(os.listdir(f"{agent.data_dir}/server/keystore"), [f"{next(iter(self.keys()))}.json"])

        # grep must not find the secret in the agent's data or log (exit code 1). It must find the variable's path (exit
        # code 0), which shows that the search works.
        for text, found in ((SECRET, 1), ("nomad/jobs/web", 0)):
            self.assertEqual(subprocess.run(["grep", "-rqaF", text, agent.dir], check=False).returncode, found, text)


if __name__ == "__main__":
    unittest.main()
