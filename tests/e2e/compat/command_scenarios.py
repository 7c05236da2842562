# SPDX-License-Identifier: Apache-2.0
"""Output templates, and small commands that scripts use."""
import json
from datetime import datetime
from pathlib import Path

from scenario import Scenario, jobspec


class Commands(Scenario):
    acl = True

    def test_templates_check_and_api(self) -> None:
        self.submit(jobspec("web", task='action "hi" {\n command = "/bin/echo"\n args = ["hello"]\n}'))
        alloc = self.wait_alloc("web")
        started = datetime.fromisoformat(self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]["StartedAt"])
        text = '{{ 1 | sprig_add 1 }} {{ sprig_upper .JobID }} {{ with index .TaskStates "t" }}{{ .StartedAt.Unix }} ' \
               '{{ .FinishedAt.IsZero }} {{ .StartedAt.Sub .StartedAt }} {{ sprig_date "2006" .StartedAt }}{{ end }}'
        self.assertEqual(self.cli("alloc", "status", "-t", text, alloc),
                         f"2 WEB {int(started.timestamp())} true 0s {started.year}\n")
        self.assertEqual(self.cli("action", "-job", "web", "-group", "g", "-task", "t", "hi"), "hello\n")
        self.assertTrue(json.loads(self.cli("operator", "api", "-X", "GET", "/.well-known/jwks.json"))["keys"])
        self.assertEqual(self.cli("check"), "")
        self.assertIn("known peers: 0", self.cli("check", "-min-peers", "2", code=2))

    def test_ui(self) -> None:
        home = Path(self.agent.dir)
        self.agent.env.update(HOME=str(home), PATH=f"{home}:/usr/bin:/bin")
        (home / "xdg-open").write_text(f'#!/bin/sh\necho "$1" >>{home}/opened\n')
        (home / "xdg-open").chmod(0o755)
        self.submit(jobspec("web", count=0))
        node = self.agent.get("/v1/nodes")[0]["ID"]
        page = f"{self.agent.address}/ui/clients/{node}\n"
        self.assertEqual(self.cli("ui", "-show-url", node[:8]), f"URL for web UI: {page}")
        self.assertIn("/ui/jobs/web", self.cli("ui", "-show-url", "we"))
        self.cli("ui", "-show-url", "missing", code=1)
        self.cli("ui", node)
        self.wait_equal((home / "opened").read_text, page)
        self.agent.env["NOMAD_CLI_SHOW_HINTS"] = "true"
        self.cli("node", "status", "-ui", node)
        self.wait_equal((home / "opened").read_text, page * 2)

        secret = self.cli("ui", "-show-url", "-authenticate").strip().split("ott=")[1]
        exchanged = self.agent.request("PUT", "/v1/acl/token/onetime/exchange", {"OneTimeSecretID": secret}, token="")
        self.assertEqual(exchanged["Token"]["SecretID"], self.agent.token)
