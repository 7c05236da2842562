# SPDX-License-Identifier: Apache-2.0
"""Daily tasks in the web UI, on two regions with ACLs: with a management token, and then with a read-only one."""
import datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote

from browser import CONTROL, DOWN, ENTER, ESCAPE, Browser
from ui_fixture import HTML, AclPageTest, job, main, node, shell, start, task, wait_for
from vault_provider import VaultProvider

from storage import Storage, volume_file

ROOT = "5b2f9d0e-2222-4000-8000-0123456789ab"
REPORT = "<i>report"  # job IDs cannot contain the spaces of HTML
READ_ONLY = """namespace "*" {
  policy = "read"
  variables {
    path "*" { capabilities = ["read"] }
  }
}
node { policy = "read" }
node_pool "*" { policy = "read" }
"""
EASTERN = """job "eastern" {
  %s
  group "g" {
    task "t" {
      driver = "raw_exec"
      config { command = "/bin/true" }
    }
  }
}
"""
WARNS_ON_UNLOAD = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))"


class DailyTasks(AclPageTest):
    root = ROOT
    reader: str
    web: Any

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        acl = f'acl {{\n enabled = true\n replication_token = "{ROOT}"\n}}\n'
        static = f'host_volume "models" {{ path = "{cls.browser.dir}" }}'
        cls.agent = start(cls.stack, acl + 'region = "west"\n' + node("alpha", "dc1", "r1", static))
        wait_for("a leader", lambda: cls.agent.get("/v1/status/leader"))
        wait_for("bootstrap", lambda: cls.agent.put("/v1/acl/bootstrap", {"BootstrapSecret": ROOT}))
        join = f'server {{\n authoritative_region = "west"\n retry_join = ["127.0.0.1:{cls.agent.serf}"]\n}}\n'
        start(cls.stack, acl + 'region = "east"\n' + node("omega", "dc1", "r1") + join)
        cls.reader = cls.token("read-only", READ_ONLY)
        cls.web = cls.run_web("west")
        script = 'echo "$NOMAD_META_customer/$NOMAD_META_format/$(od -An -tx1 "$NOMAD_TASK_DIR/in")"'
        cls.register(job(REPORT, [shell(script, DispatchPayload={"File": "in"})], "batch"), Meta={"format": "pdf"},
                     ParameterizedJob={"Payload": "required", "MetaRequired": ["customer"],
                                       "MetaOptional": ["format", HTML]})
        wait_for("both regions", lambda: cls.agent.get("/v1/regions") == ["east", "west"])

    @classmethod
    def register(cls, spec: Any, region: str = "west", **more: Any) -> None:
        cls.api("PUT", f"/v1/jobs?region={region}", {"Job": spec | more})

    @classmethod
    def run_web(cls, region: str) -> Any:
        action = {"Name": "flush", "Command": "/bin/sh", "Args": ["-c", f"echo '{HTML}' in $NOMAD_REGION; exit 3"]}
        actions = [action, {"Name": "wait", "Command": "/bin/sh", "Args": ["-c", "echo $$; exec sleep 3600"]}]
        cls.register(job("web", [shell("echo serving $NOMAD_REGION; exec sleep 3600", Actions=actions)]), region)
        return wait_for("web runs", lambda: [each for each in cls.api("GET", f"/v1/job/web/allocations?region={region}")
                                             if each["ClientStatus"] == "running"])[0]

    def setUp(self) -> None:
        self.use_token(ROOT)

    def submit(self, **fields: str) -> None:
        for name, text in fields.items():
            self.browser.fill(f'dialog [name="{name}"]', text)
        self.browser.click("", "dialog .primary")

    def saved(self, **fields: str) -> None:
        self.submit(**fields)
        self.browser.until("the dialog closes", lambda: not self.browser.count("dialog"))

    def assert_read_only(self, *texts: str, buttons: str = "") -> None:
        """Checks that the read-only token sees the texts on the current page, and no button that changes anything."""
        page = self.browser
        self.switch_token(self.reader)
        page.wait_gone("Run a job", within=".side")
        page.see(*texts)
        self.assertEqual(page.text("main :is(button, .button):not(th *, .external, .long)"), buttons)
        self.switch_token(ROOT)
        page.see("Run a job", within=".side")

    def switch_token(self, secret: str) -> None:
        """Changes the token as another tab would, which is faster than reloading."""
        self.browser.script("localStorage.setItem('drover.token', arguments[0]); dispatchEvent(new Event('storage'))",
                            secret)

    def search(self, text: str) -> Browser:
        page = self.browser
        page.type("k", held=CONTROL)
        page.fill("[role=combobox]", text)
        return page

    def test_dispatch(self) -> None:
        page = self.visit(f"/ui/jobs/{quote(REPORT)}@default/dispatch")
        page.see("customer", "format", HTML, within="dialog")
        self.submit(**{"meta:customer": HTML})
        page.see("ayload", within="dialog [role=alert]")
        self.audit("dispatch")
        payload = Path(page.dir, "payload")
        payload.write_bytes(b"\xff\x00")
        page.upload(str(payload))
        self.saved()
        page.see(f"{REPORT}/dispatch-", within="h1")
        page.click(".g[0]")
        page.see("complete", within=".head")
        page.click("Logs", ".tabs a")
        page.see(f"{HTML}/pdf/ ff 00", within=".log")

        self.visit(f"/ui/jobs/{quote(REPORT)}@default")
        self.assert_read_only("dispatch-")
        page.click("Dispatch")
        self.saved(text="é", priority="70", **{"meta:customer": "b", "meta:format": "csv"})
        child = self.api("GET", "/v1/job/" + quote(page.text("h1")))
        self.assertEqual((child["Payload"], child["Priority"], child["Meta"]["format"]), ("w6k=", 70, "csv"))

    def test_run_card(self) -> None:
        script = f"[ $NOMAD_ALLOC_INDEX = 0 ] || [ -e {self.browser.dir}/fixed ] || exit 7"
        self.register(job("sweep", [shell(script)], "batch", 2, MaxConcurrent=2,
                          RestartPolicy={"Attempts": 0, "Mode": "fail"},
                          ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        page = self.visit("/ui/jobs/sweep@default")
        page.see("Outcome", "1 failed", "1 succeeded", "index 1 on node", "Bootstrap Token")
        self.assertRegex(page.text('[aria-label="Indexes"]'), r"0\s+g\s+succeeded\s+0\s+1\s(?s:.*)1\s+g\s+failed\s+7\s")
        self.assert_read_only("1 failed")
        Path(page.dir, "fixed").touch()
        page.click("Retry")
        page.see("2 succeeded")
        page.wait_gone("Retry")

    def test_run_usage(self) -> None:
        self.register(job("measured", [shell("sleep 600") | {"Init": {}}], "batch"))
        wait_for("its start", lambda: self.api("GET", "/v1/job/measured/summary")["Summary"]["g"]["Running"])
        self.api("PUT", "/v1/run/measured", {"Action": "cancel"})
        self.visit("/ui/jobs/measured@default").see("Number", "Stopped by", "Peak memory", "CPU time")

    def test_action_by_keyboard(self) -> None:
        page = self.visit("/ui/jobs/web@default")
        self.assert_read_only("web.g[0]")
        page.press("Run", ".item button")
        page.press("Run", "dialog button")
        page.see(f"{HTML} in west", "exit code 3", within="dialog")
        self.audit("action")
        page.type(ESCAPE)
        page.press("Run", '[aria-label="Run wait"]')
        page.press("Run", "dialog button")
        process = Path("/proc", page.until("its process ID", lambda: page.text(".output").strip()))
        self.assertTrue(process.exists())
        page.type(ESCAPE)
        wait_for("closing the dialog stops the command", lambda: not process.exists())
        page.type("?")
        page.see("Search everything", within="dialog")
        self.audit("shortcuts")

    def test_next_launch_and_job_links(self) -> None:
        links = [{"Label": HTML, "URL": "https://wiki.example/a"}, {"Label": "script", "URL": "javascript:alert(1)"}]
        self.register(job("yearly", [task()], "batch"), UI={"Links": links},
                      Periodic={"Specs": ["0 0 12 1 7 * 2099"], "TimeZone": "Asia/Tokyo"})
        expected = datetime.datetime(2099, 7, 1, 3, tzinfo=datetime.timezone.utc).timestamp()
        self.assertEqual(self.api("GET", "/v1/job/yearly/periodic/next"), {"NextLaunch": int(expected) * 10**9})
        page = self.visit("/ui/jobs/yearly@default")
        self.assert_read_only(", 2099")
        page.see(HTML, within=".external")
        self.assertEqual(page.count(".external"), 1)
        self.api("DELETE", "/v1/job/yearly")
        page.see("Next launch\nnone")

    def test_volumes(self) -> None:
        storage = Storage()
        self.stack.callback(storage.destroy)
        self.register(storage.plugin())
        page = self.visit("/ui/volumes")
        page.click("Create")
        self.saved(Name="scratch", Parameters="mode = 0750")
        page.see("scratch", "ready", "alpha", "0750")
        path = Path(self.api("GET", "/v1/volumes?type=host")[0]["HostPath"])
        self.assertEqual(path.stat().st_mode & 0o777, 0o750)
        self.audit("volume")
        self.assert_read_only(str(path))
        page.click("Volumes", ".side a")
        page.see("1 of 1 healthy")
        spec = volume_file("db", 'capacity_min = "1MiB"').replace('kind = "fast"', f'\nkind = "fast"\na = "{HTML}"\n')
        self.agent.cli("volume", "create", "-token", ROOT, "-", stdin=spec)
        self.assert_read_only("scratch", "models", "1 MiB")
        page.see("1 of 1 healthy")
        self.audit("volumes")
        page.click("db", "tbody a")
        self.assert_read_only("vol-db", HTML)
        page.click("Deregister")
        self.saved()
        self.assertEqual(self.api("GET", "/v1/volumes?type=csi"), [])
        volumes = {name: {"Name": name, "Type": "host", "Source": name} for name in ("scratch", "models")}
        self.register(job("mounter", [task(command="/bin/true", args=())], "batch", Volumes=volumes))
        alloc = wait_for("mounter ends", lambda: [each for each in self.api("GET", "/v1/job/mounter/allocations")
                                                  if each["ClientStatus"] == "complete"])[0]
        self.visit(f"/ui/allocations/{alloc['ID']}").see("models", within="[aria-label=Volumes] a[href*=clients]")
        page.click("scratch", "[aria-label=Volumes] a[href*=volumes]")
        page.see(str(path))
        self.api("DELETE", "/v1/job/mounter?purge=true")
        self.search("scratch").type(ENTER)
        page.click("Delete")
        self.saved()
        wait_for("the directory is removed", lambda: not path.exists())

    def test_node_pools(self) -> None:
        page = self.visit("/ui/pools")
        page.click("Create")
        page.select("[name=algorithm]", "spread")
        self.submit(Name="gpu", Description=HTML, Meta="owner")
        page.see('Line 1 is "owner", expected key = value', within="dialog")
        self.saved(Meta="owner = research")
        page.click("Edit")
        page.select("[name=memory]", "enabled")
        self.saved()
        self.assert_read_only(HTML, "research", "spread", "enabled")
        page.click("Node pools")
        page.see(HTML, within="tbody")
        self.audit("pools")
        page.click("default", "tbody a")
        page.see("alpha", "web")
        self.audit("pool")
        self.search("gpu").click("Node pool", "[role=option]")
        page.click("Delete")
        self.saved()
        self.assertEqual([pool["Name"] for pool in self.api("GET", "/v1/node/pools")], ["all", "default"])

    def test_node_metadata(self) -> None:
        page = self.visit(f"/ui/clients/{self.web['NodeID']}")
        page.click("Edit metadata")
        page.see("Metadata", within="dialog")
        self.saved(Meta=page.value("dialog textarea").replace("rack = r1", f"owner = {HTML}"))
        self.assertEqual(self.api("GET", "/v1/client/metadata")["Dynamic"], {"owner": HTML, "rack": None})
        self.assert_read_only(HTML)

    def test_namespaces(self) -> None:
        page = self.visit("/ui/administration/namespaces/new")
        self.submit(Name="default", Description=HTML, weight="2")
        page.see("already exists", within="dialog")
        self.saved(Name="research")
        self.assert_read_only(HTML, "Fair-share weight\n2")
        page.click("Edit")
        page.see("Edit namespace", within="dialog")
        self.api("PUT", "/v1/namespace", {"Name": "research", "Capabilities": {"DisabledTaskDrivers": ["raw_exec"]}})
        page.see("raw_exec")
        self.submit(Meta='note = "two\\nlines"')
        page.see("was modified", within="dialog")
        self.saved()
        page.see("two lines")
        page.click("Edit")
        page.fill("[name=weight]", "3")
        page.type(ESCAPE)
        self.api("PUT", "/v1/namespace", self.api("GET", "/v1/namespace/research") | {"FairShareWeight": 5})
        page.see("Fair-share weight\n5")
        page.click("Edit")
        page.see("have changed since you wrote it", within="dialog")
        self.saved()
        page.see("Fair-share weight\n3")
        stored = self.api("GET", "/v1/namespace/research")
        self.assertEqual((stored["Meta"], stored["Capabilities"]["DisabledTaskDrivers"]),
                         ({"note": "two\nlines"}, ["raw_exec"]))
        self.audit("namespace")
        page.click("Namespaces")
        self.assert_read_only("research")
        self.audit("namespaces")
        page.click("research")
        page.click("Delete")
        self.saved()
        page.wait_gone("research")

    def test_policies_and_roles(self) -> None:
        page = self.visit("/ui/policies")
        self.assert_read_only("read-only")
        page.click("Create")
        self.submit(Name="operate", Description=HTML, Rules='node { policy = "everything" }')
        page.see("everything", within="dialog [role=alert]")
        self.audit("policy-form")
        self.saved(Rules=f'# {HTML}\nnode {{ policy = "write" }}')
        page.see(f"# {HTML}")
        self.audit("policy")
        page.click("Policies")
        self.audit("policies")
        page.click("Roles")
        self.assert_read_only("No roles")
        page.click("Create")
        page.click("operate", "label")
        self.saved(Name="on-call", Description=HTML)
        page.click("Edit")
        page.click("read-only", "label")
        self.saved()
        page.see("operate", "read-only")
        self.audit("role")
        page.click("Tokens")
        page.click("Create")
        page.click("on-call", "label")
        self.saved(Name=HTML, ttl="8h")
        self.assertIn("node:write", self.api("GET", "/v1/acl/capabilities", secret=page.text(".secret"))["Cluster"])
        self.audit("tokens")
        page.click("Roles")
        self.audit("roles")
        page.click("on-call")
        page.click("Delete")
        self.saved()
        page.see("No roles")

    def test_oidc_sign_in_with_vault(self) -> None:
        vault = VaultProvider(self, self.origin() + "/ui/settings/tokens", HTML)
        self.api("PUT", "/v1/acl/auth-method", {
            "Name": "vault", "Type": "OIDC", "TokenLocality": "local", "MaxTokenTTL": "1h",
            "TokenNameFormat": "${value.name}", "Config": vault.auth_method_config})
        self.api("PUT", "/v1/acl/binding-rule", {"AuthMethod": "vault", "BindType": "policy", "BindName": "read-only"})
        self.use_token("")
        page = self.visit("/ui/settings/tokens?code=a&state=b")
        page.see("was not started in this browser tab")

        def authorize() -> None:
            page.until("the browser is at Vault", lambda: page.url().startswith(vault.address))
            page.open(vault.authorize(page.url()))

        self.visit("/ui/jobs/web@default").see("Sign in with vault")
        self.audit("sign-in")
        page.click("Sign in with vault")
        authorize()
        page.see("web.g[0]")
        self.assertEqual(page.url(), self.origin() + "/ui/jobs/web@default")
        page.click("Tokens")
        page.see(HTML, "read-only", "node:read")
        self.audit("token")

        # With a draft, signing in again after the token has become invalid uses another tab.
        self.visit("/ui/run").fill(".cm-content", "# unsaved")
        self.switch_token("8e0f2a4c-0000-4000-8000-000000000001")
        page.click("Sign in with vault")
        with page.other_tab():
            authorize()
            page.see('job "example"')
        page.see("# unsaved")

    def test_regions(self) -> None:
        wait_for("the tokens are replicated", lambda: self.api("GET", "/v1/nodes?region=east", secret=self.reader))
        self.run_web("east")
        page = self.visit("/ui/clients")
        page.see("alpha")
        self.assertEqual(page.value(".region select"), "west")
        page.select(".region select", "east")
        self.assert_read_only("omega")
        self.assertEqual(page.count('a[href^="/ui/"]:not([href*="region=east"])'), 0)
        page.click("Run a job")
        page.fill(".cm-content", EASTERN % 'region = "west"')
        page.click("Plan")
        page.see("for region west, but east is selected")
        page.fill(".cm-content", EASTERN % "")
        page.click("Plan")
        page.see("A new job")
        self.audit("plan")
        page.click("Run", ".desk .primary")
        page.see("eastern", within="h1")
        self.assertEqual(self.api("GET", "/v1/jobs?prefix=eastern"), [])
        self.api("DELETE", "/v1/job/eastern?region=east")
        page.see("stopped", within=".head")
        self.search("web.g").type(ENTER)
        page.click("Run", ".item button")
        self.submit()
        page.see("in east", within=".output")
        page.type(ESCAPE)
        page.click("Logs", ".tabs a")
        page.see("serving east")
        page.click("Agent log")
        page.see("Server omega.east", "Node omega")
        page.until("the log is open", lambda: page.text(".log"))

    def test_agent_log(self) -> None:
        page = self.visit(f"/ui/clients/{self.web['NodeID']}/monitor")
        page.click("trace")
        page.until("a request is logged", lambda: self.api("GET", "/v1/jobs?prefix=<i>") and "/v1/jobs" in page.text())
        self.audit("agent-log")
        self.switch_token(self.reader)
        page.see("Your token may not read this log")
        self.assertNotIn("Agent log", page.text(".side"))

    def test_search(self) -> None:
        self.token("hidden", 'node { policy = "read" }')
        page = self.visit("/ui/jobs")
        self.search("re").see(REPORT, "read-only", within="#results")
        self.audit("search")
        page.paste("hidden")
        page.see("hidden", within="#results")
        page.type(ESCAPE)
        self.switch_token(self.reader)
        for text, keys, title in ((REPORT, "", REPORT), ("alpha", "", "alpha"), ("web", DOWN, "web.g[0]"),
                                  ("read-only", "", "read-only"), (self.web["ID"][:8], "", "web.g[0]")):
            self.search(text).see(text, within="#results")
            page.type(keys + ENTER)
            page.see(title, within="h1")
        self.search("hidden").see("0 results", within="dialog")

    def test_input_survives_errors_and_navigation_but_is_never_stored(self) -> None:
        page = self.visit("/ui/run")
        page.fill(".cm-content", "# hunter2")
        page.click("Variables", ".side a")
        page.click("Create")
        self.submit(Path="with.dot", key=HTML, value="hunter2")
        page.see("path", within="dialog [role=alert]")
        page.call("POST", "/back")
        page.see("# hunter2")
        self.assertTrue(page.script(WARNS_ON_UNLOAD))
        stored = page.script("return JSON.stringify([localStorage, sessionStorage, history.state, location])")
        self.assertNotIn("hunter2", stored)
        page.click("Discard draft")
        self.saved()
        page.see('job "example"')
        page.click("Variables", ".side a")
        page.click("Create")
        page.see("Draft restored", within="dialog")
        self.saved(Path="without/dot")
        self.assertEqual(self.api("GET", "/v1/var/without/dot")["Items"], {HTML: "hunter2"})
        self.assertFalse(page.script(WARNS_ON_UNLOAD))
        self.audit("variable")
        self.assert_read_only(HTML, buttons="Show values")
        page.click("Add")
        page.fill("dialog textarea", "hunter3")
        page.type(ESCAPE)
        page.click("Variables", ".side a")
        self.audit("variables")
        self.assertTrue(page.script(WARNS_ON_UNLOAD))
        page.click("Tokens")
        page.click("Sign out")
        self.assertFalse(page.script(WARNS_ON_UNLOAD))

    def test_nomad_links(self) -> None:
        alloc = f"allocations/{self.web['ID']}"
        for link, target, text in (
                ("jobs/web@default/allocations", "jobs/web@default", "web.g[0]"),
                ("jobs/web@default/g", "jobs/web@default?q=.g[", "web.g[0]"),
                ("jobs/web/versions?namespace=default", "jobs/web@default/versions", "Version 0"),
                ("jobs/gone/periodic-1/deployments", "jobs/gone/periodic-1/deployments", "gone/periodic-1"),
                ("jobs/gone/periodic-1", "jobs/gone/periodic-1", "gone/periodic-1"),
                ("jobs/run", "run", "Run a job"),
                (f"{alloc}/t/logs", f"{alloc}/logs?task=t", "serving west"),
                (f"{alloc}/fs/alloc/logs", f"{alloc}/files?path=/alloc/logs", "t.stdout.0"),
                (f"exec/web/g/t?allocation={self.web['ID']}", f"{alloc}/terminal?task=t", "web.g[0]"),
                ("topology", "", "alpha"),
                ("servers/alpha.west?region=west", "servers?region=west", "alpha"),
                ("storage/volumes", "volumes", "models"),
                ("administration/policies/read-only", "policies/read-only", "node_pool")):
            with self.subTest(link):
                self.visit(f"/ui/{link}").see(text)
                self.assertEqual(self.browser.url(), f"{self.origin()}/ui/{target}")
                if target.startswith(alloc):
                    self.audit(target.removeprefix(f"{alloc}/").partition("?")[0])

    def test_axe_reports_a_button_without_a_label(self) -> None:
        page = self.visit("/ui/nowhere")
        page.see("Page not found")
        page.script("document.querySelector('main').append(document.createElement('button'))")
        self.assertEqual([finding.split(":")[0] for finding in page.accessibility_findings()], ["button-name"])

    def test_menu_at_phone_width(self) -> None:
        page = self.visit("/ui/jobs")
        self.addCleanup(page.resize, *page.size)
        page.resize(390, 800)
        page.click("Menu")
        self.audit("menu")
        page.click("Node pools")
        page.see("Node pools", within="h1")
        page.wait_gone("Node pools", within=".side")


if __name__ == "__main__":
    main()
