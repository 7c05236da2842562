# SPDX-License-Identifier: Apache-2.0
"""Tests each web UI page on a real agent: mouse and keyboard use, HTML escaping, and an agent restart."""
import os
import re
from typing import Any

from browser import CONTROL, DOWN, ENTER, ESCAPE, RIGHT
from ui_fixture import HTML, PageTest, client_of, gpus, job, main, node, shell, start, task, wait_for, wait_nodes

HERE = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "alpha"}]
# Writes a file, prints some lines, and then prints whatever the test appends to local/say.
LOG_SCRIPT = """echo "$TEXT" > "$NOMAD_TASK_DIR/note.html"; seq -f 'line %g' 300; echo "$TEXT"; echo grumble >&2
touch "$NOMAD_TASK_DIR/say"; exec tail -f "$NOMAD_TASK_DIR/say" """
FILE = """variable "word" {}
job "typed" {
  datacenters = ["dc1"]
  group "g" {
    update {
      canary           = 1
      min_healthy_time = "10ms"
    }
    task "t" {
      driver = "raw_exec"
      env { WORD = var.word }
      config {
        command = "/bin/sleep"
        args    = ["3600"]
      }
    }
  }
}
"""


class Pages(PageTest):
    web: Any

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.agent = start(cls.stack, node("alpha", "dc1", HTML) + gpus(2))
        client_of(cls.agent, cls.stack, node("beta", "dc2", "r2", "memory_total_mb = 64"))
        wait_nodes(cls.agent, 2)
        resources = {"CPU": 500, "MemoryMB": 64, "Devices": [{"Name": "gpu", "Count": 1}]}
        service = {"Name": "shop", "Provider": "nomad", "PortLabel": "http", "Tags": [HTML]}
        cls.agent.run_job(job("web", [shell(LOG_SCRIPT, Env={"TEXT": HTML}, Resources=resources)], Constraints=HERE,
                              Services=[service], Networks=[{"DynamicPorts": [{"Label": "http"}]}]))
        cls.agent.run_job(job("hungry", [task(Resources={"CPU": 1, "MemoryMB": 300_000})], count=3))
        cls.agent.put("/v1/var/shop/keys", {"Items": {"motto": HTML}})
        cls.web = cls.agent.wait_running("web", 1)[0]

    def tearDown(self) -> None:
        self.assertEqual(self.browser.count("main img"), 0, "text was taken for HTML")
        super().tearDown()

    def append_log(self, line: str) -> None:
        with open(os.path.join(self.agent.alloc_dir(self.web["ID"]), "t/local/say"), "a", encoding="utf-8") as file:
            file.write(line + "\n")

    def test_the_cluster_shows_what_runs_where(self) -> None:
        page = self.visit("/")
        page.see("dc1", "dc2", f"Rack {HTML}", "Rack r2", "2 of 2")
        page.until("one GPU is held and one free", lambda: (
            page.count('.gpus [title$="web.g[0]"]'), page.count('.gpus [title$="free"]')) == (1, 1))
        page.click("web", ".legend button")
        page.see("web is on 1 node")
        self.assertEqual(page.text(".tile.faded b"), "beta")
        page.click("beta", ".tile")
        page.see("host-wide", within="main aside [aria-label=Memory]")
        page.click("alpha", ".tile")
        page.see("Unreserved:", "500 MHz · 64 MiB · 1 GPU", within="main aside")
        page.click("web", ".legend a")
        page.see("web.g[0]", within="h1")

    def test_jobs_come_and_go_without_a_reload(self) -> None:
        page = self.visit("/ui/jobs")
        page.see("1 running", "3 queued", "waiting", within="tbody")
        self.agent.run_job(job("<i>odd/one?#%", [task()], Update={"MaxParallel": 0}))
        page.fill("input[type=search]", "odd")
        page.wait_gone("hungry")
        page.see("1 running", within="tbody")
        page.click("<i>odd/one?#%")
        page.see("<i>odd/one?#%", within="h1")
        page.click("Scale")
        page.fill("dialog input", "2")
        page.click("Scale")
        page.see("2 running")
        page.click("Restart", ".head > .row > button")
        page.click("Restart", "dialog button")
        page.see("Restarted.", within=".toasts")
        allocs = self.agent.get("/v1/allocations")
        self.assertEqual([each["TaskStates"]["t"]["Restarts"] for each in allocs if "odd" in each["JobID"]], [1, 1])
        for verb in ("Stop", "Purge"):
            page.click(verb, ".head > .row > button")
            page.click(verb, "dialog button")
        page.see("hungry", within="tbody")
        page.wait_gone("odd")

    def test_why_a_job_waits(self) -> None:
        page = self.visit("/ui/jobs/hungry@default")
        words = ("3 allocations of group g cannot be placed", "memory: 300,000 MB requested",
                 "MB free on the only node")
        page.see(*words)
        page.click("Evaluations", ".side a")
        page.click("waiting")
        page.wait_gone("job-register", within="tbody")
        page.click("Waiting for capacity", "td")
        page.see(*words)

    def test_a_job_is_written_planned_run_changed_and_promoted(self) -> None:
        page = self.visit("/ui/run")
        page.fill(".cm-content", FILE.replace('"raw_exec"', "= 1"))
        page.click("Plan")
        page.see("Go to line 10")
        page.fill(".cm-content", FILE)
        page.fill("textarea", 'word = "first"')
        page.click("Plan")
        page.see("A new job typed", "1 to create")
        self.assertEqual(self.agent.get("/v1/jobs?prefix=typed"), [])
        page.click("Run", ".desk button")
        page.see("1 running")
        wait_for("the first is healthy",
                 lambda: (self.agent.get("/v1/job/typed/deployment") or {}).get("Status") == "successful")
        page.click("Edit")
        page.see("var.word", within=".cm-content")
        page.fill("textarea", f'word = "{HTML}"')
        page.click("Plan")
        page.see(f"first → {HTML}", "1 canary")
        page.click("Run", ".desk button")
        page.see("Deployment of version 1", "Canaries: 1 of 1", "1 of 1 healthy")
        page.click("Promote")
        page.wait_gone("Deployment of version 1")
        page.click("Versions")
        page.see("Version 0", f"first → {HTML}")
        page.click("Timeline")
        page.see("Started", "Killed")
        page.until("both versions have a lane", lambda: page.count(".lane") == 2)
        page.click("Versions")
        page.click("Revert")
        page.click("Revert", "dialog button")
        page.see("Version 2", f"{HTML} → first")
        self.visit("/ui/jobs/typed/deployments").see("Deployment of version 0", "Deployment of version 1")
        self.agent.delete("/v1/job/typed?purge=true")
        page.see("job not found")

    def test_an_allocation_with_graphs_logs_and_files(self) -> None:
        page = self.visit(f"/ui/allocations/{self.web['ID']}")
        page.see("raw_exec", "Task started", "of 64 MiB", "gpu-")
        page.until("the graphs move", lambda: int(page.script(
            "return document.querySelector('.graph').ariaLabel").split()[1]) >= 2)
        page.click("Logs")
        page.see("line 300", HTML, within=".log")
        self.append_log("said later")
        page.see("said later", within=".log")
        page.fill("input[type=search]", "LINE 17")
        page.see("11 of ")
        page.until("all of them are marked", lambda: page.count("mark") == 11)
        page.click("Download")
        page.downloaded(f"t-{self.web['ID'][:8]}.stdout.log", "line 1\nline 2\n")
        page.fill("input[type=search]", "u")
        page.click("stderr")
        page.see("grumble", within=".log")
        for name in ("Files", "t/", "local/", "note.html"):
            page.click(name, "main a")
        page.see(HTML, within="pre")
        page.click("Download")
        page.downloaded("note.html", HTML)

    def test_a_node_with_its_devices_and_a_drain(self) -> None:
        page = self.visit("/ui/clients")
        page.click("alpha")
        page.see("NUMA node 0", HTML)
        version = self.agent.get(f"/v1/node/{self.web['NodeID']}")["Attributes"]["drover.version"]
        page.see(f"Version\n{version}", within=".facts")
        page.see("web.g[0]", "free", within="table[aria-label=Devices]")
        page.see("web.g[0]", within=".device")
        self.assertGreater(page.count(".thread"), 0)
        # A drain waits for a batch job.
        self.agent.run_job(dict(job("slow", [task()], kind="batch"), Datacenters=["dc2"]))
        alloc = self.agent.wait_running("slow", 1)[0]
        self.visit(f"/ui/clients/{alloc['NodeID']}")
        page.click("Drain")
        page.click("Drain", "dialog button")
        page.see("Draining", "0 of 1 allocation stopped")
        self.agent.delete("/v1/job/slow")
        page.see("Last drain\ncomplete")
        page.click("Mark eligible")
        page.see("ready", within=".head")

    def test_servers_plugins_services_and_variables(self) -> None:
        page = self.visit("/ui/servers")
        page.see("alpha", "leader", within="tbody")
        page.see(self.agent.get("/v1/agent/members")["Members"][0]["Tags"]["drover"], within="tbody")
        page.click("Plugins")
        page.see("raw_exec", "healthy", "mock", within="table[aria-label=Plugins]")
        page.click("Tokens")
        page.see("ACLs are disabled")
        page.click("Services")
        page.see(HTML)
        page.click("shop")
        page.see(self.web["ID"][:8])
        page.click("Variables")
        page.click("shop/keys")
        page.see("motto")
        self.assertNotIn("bold", page.text())
        page.click("Show values")
        page.see(HTML)
        page.click("Add")
        page.fill("dialog input", "colour")
        page.fill("dialog textarea", "green")
        page.click("Add")
        page.see("green")
        self.assertEqual(self.agent.get("/v1/var/shop/keys")["Items"], {"motto": HTML, "colour": "green"})
        self.visit("/ui/variables/var/shop/keys@default").see("colour")

    def test_every_page_by_the_keyboard_alone(self) -> None:
        page = self.visit("/ui/")
        page.see(f"Rack {HTML}", "Rack r2")
        page.tab_to("alpha", ".tile")
        page.type(RIGHT + DOWN + ENTER)
        page.see("beta", within="main aside h2")
        for key, row, then in (("n", "alpha", "Topology"), ("s", "shop", self.web["ID"][:8]),
                               ("v", "shop/keys", "motto"), ("e", "hungry blocked", "cannot be placed"),
                               ("a", "web.g", "Task started"), ("j", "web", "Task groups")):
            page.type("g" + key)
            page.see(row.split()[0], within="tbody")
            page.type("/" + row)
            page.until("one row is left", lambda: page.count("tr.link") == 1)
            page.type(DOWN + ENTER)
            page.see(then)
        page.press("Stop")
        page.see("Stop web?", within="dialog")
        page.type(ESCAPE)
        page.wait_gone("Stop web?", within="body")
        page.press("web.g[0]")
        page.press("Terminal")
        page.press("Open")
        page.until("the terminal has the keys", lambda: page.count(".xterm.focus"))
        page.type(r"printf '\033[38;2;1;2;3m%s\n' $((6*7))x" + ENTER)
        page.see("42x", within=".xterm-rows")
        page.type("]", held=CONTROL)
        page.press("Logs")
        page.see("line 300")
        for key, text in (("m", "leader"), ("p", "raw_exec"), ("t", "ACLs are disabled"), ("r", 'job "example"')):
            page.type("g" + key)
            page.see(text)
        page.tab_to("", ".cm-content")
        page.type(ENTER, held=CONTROL)
        page.see("A new job example")
        page.tab_to("Run", ".desk button")
        page.type("?")
        page.see("Leave the terminal", within="dialog")
        self.assertFalse(self.agent.get("/v1/job/web")["Stop"])

    def test_dark_and_light(self) -> None:
        page = self.visit("/ui/")

        def is_dark() -> bool:
            ground = page.script("return getComputedStyle(document.body).backgroundColor")
            return int(re.findall(r"\d+", ground)[0]) < 99
        for scheme in ("dark", "light"):
            page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            page.until(f"{scheme} like the system", lambda: is_dark() == (scheme == "dark"))
        page.click("Theme")
        self.visit("/ui/")
        self.assertTrue(is_dark())

    def test_with_the_agent_restarted_under_the_open_page(self) -> None:
        page = self.visit(f"/ui/allocations/{self.web['ID']}/logs")
        self.append_log("before the restart")
        page.see("before the restart")
        page.script("window.sameDocument = true")
        self.agent.kill9()
        try:
            page.see("The agent is unreachable", "before the restart")
            self.append_log("meanwhile")
        finally:
            self.agent.start(ready=False)
        page.see("Live", within="#link")
        page.see("meanwhile")
        self.assertEqual(page.text(".log").count("before the restart"), 1)
        page.click("Allocations", ".side a")
        page.see("web.g[0]")
        wait_nodes(self.agent, 2)
        self.agent.run_job(job("after", [task(command="/bin/true", args=())], kind="batch"))
        page.until("a new allocation ends", lambda: re.search(r"after\.g\[0\]\s+\w+\s+complete", page.text()))
        self.assertTrue(page.script("return window.sameDocument"))


if __name__ == "__main__":
    main()
