# SPDX-License-Identifier: Apache-2.0
"""A researcher's day in the web UI, with a team's token."""
import signal
from typing import Any

from troubled_cluster import FakeGpus
from ui_fixture import AclPageTest, client_of, main, node, start, wait_for

ACL = "acl {\n enabled = true\n}\n"
TEAM = 'namespace "vision" { policy = "write" }\nnamespace "default" { policy = "read" }\nquota { policy = "read" }'


class Researcher(AclPageTest):
    ann: str

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.agent = start(cls.stack, ACL + 'server {\n min_heartbeat_ttl = "1s"\n}', client=False)
        client_of(cls.agent, cls.stack, ACL + node("gpu1", "dc1", "r1"), env=FakeGpus(cls.agent.dir).env)
        wait_for("a leader", lambda: cls.agent.get("/v1/status/leader"))
        cls.root = wait_for("the first token", lambda: cls.agent.put("/v1/acl/bootstrap"))["SecretID"]
        wait_for("the GPUs", lambda: cls.api("GET", "/v1/utilization?gpus=true")["GPUs"])
        limit = {"Region": "global", "RegionLimit": {"Devices": [{"Name": "gpu", "Count": 8}]},
                 "Guaranteed": {"Devices": [{"Name": "gpu", "Count": 3}]}}
        cls.api("PUT", "/v1/quota", {"Name": "vision", "Limits": [limit]})
        cls.api("PUT", "/v1/namespace", {"Name": "vision", "Quota": "vision", "Isolation": "privileged"})
        cls.ann, bob = cls.token("ann", TEAM), cls.token("bob", TEAM)
        gpus = ("-detach", "-gpus", "4", "-gpu-model", "H200", "-time", "90m")
        cls.submit(cls.ann, "old", "--", "true")
        cls.agent.cli("job", "stop", "-purge", "-yes", "old", env=cls.environment(cls.ann))
        cls.submit(cls.ann, "typo", "--", "sh", "-c", "echo no such file >&2; exit 2")
        cls.submit(cls.ann, "train", *gpus, "--", "sh", "-c", "echo epoch 1; echo slow disk >&2; exec sleep 3600")
        cls.submit(cls.ann, "next", *gpus, "--", "true")
        cls.submit(bob, "other", "--", "true")

    @staticmethod
    def environment(token: str) -> dict[str, str]:
        return {"NOMAD_TOKEN": token, "NOMAD_NAMESPACE": "vision"}

    @classmethod
    def submit(cls, token: str, name: str, *args: str) -> Any:
        return cls.agent.cli("submit", "-name", name, *args, ok=False, env=cls.environment(token))

    def setUp(self) -> None:
        self.use_token(self.ann)

    def listed(self) -> list[str]:
        return [name.split("-")[0] for name in self.browser.text("table[aria-label=Runs] td:first-child").split()]

    def test_my_runs_are_listed_newest_first_with_the_queue(self) -> None:
        page = self.visit("/ui/")
        page.see("Nothing needs attention")
        page.click("Runs", ".side a")
        page.until("my runs", lambda: self.listed() == ["next", "train", "typo", "old"])
        page.see("next-", "Capacity", within="[aria-label=Queue]")
        self.audit("runs")
        page.click("All")
        page.fill("main input[type=search]", "bob")
        page.until("my teammate's run", lambda: self.listed() == ["other"])
        self.visit("/ui/runs").click("old-", "table[aria-label=Runs] a")
        page.see("succeeded", "garbage-collected")
        self.audit("run-record")

    def test_a_run_starts_with_its_command_time_gpus_and_output(self) -> None:
        page = self.visit("/ui/runs")
        page.click("train-", "table[aria-label=Runs] a")
        page.see("sh -c 'echo epoch 1;", "of 1 h 30 min", within="main > .card:first-of-type")
        page.see("3.6 GPUs used of 4 GPUs reserved")
        page.see("epoch 1", "slow disk", within=".evidence")
        self.audit("run")
        page.click("Stop")
        page.see("This cancels the run of ann", within="dialog")
        self.visit("/ui/runs").click("typo-", "table[aria-label=Runs] a")
        page.see("exited with code 2", "no such file", within=".diagnosis")
        self.audit("run-failed")

    def test_the_team_page_shows_what_it_borrows(self) -> None:
        page = self.visit("/ui/namespaces/vision")
        page.until("the quota", lambda: page.text("table[aria-label=Quota] td").split() == ["gpu", "4", "3", "1", "8"])
        page.see("train-", "running", "ann", "next-", "waiting", within="table[aria-label='Runs with GPUs']")
        self.audit("team")

    def test_the_editor_offers_only_writable_namespaces(self) -> None:
        page = self.visit("/ui/run")
        page.until("the choice", lambda: page.text(".desk option").split() == ["vision"])
        page.click("Plan", ".desk button")
        page.see("A new job example in vision")
        self.audit("editor-namespace")

    def test_a_frozen_server_is_noticed(self) -> None:
        page = self.visit("/ui/runs")
        page.see("Live", within="#link")
        self.agent.process.send_signal(signal.SIGSTOP)
        try:
            page.see("The agent is unreachable")
            self.audit("server-lost")
        finally:
            self.agent.process.send_signal(signal.SIGCONT)
        page.see("Live", within="#link")


if __name__ == "__main__":
    main()
