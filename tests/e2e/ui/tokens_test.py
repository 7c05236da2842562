# SPDX-License-Identifier: Apache-2.0
"""The web UI with ACLs, on a server-only agent that forwards logs, statistics and exec sessions to the client."""
from browser import ENTER, Browser
from ui_fixture import AclPageTest, client_of, job, main, node, shell, start, wait_for

ACL = "acl {\n enabled = true\n}\n"
BRANDING = """
ui {
  label {
    text             = "<b>Staging</b>"
    background_color = "#ff0000"
  }
  consul { ui_url = "https://consul.example/ui" }
  vault { ui_url = "javascript:document.title=1" }
}
"""
MIXED = """
namespace "*" { policy = "write" }
namespace "default" { policy = "deny" }
namespace "sh*" {
  capabilities = ["dispatch-job"]
  variables {
    path "open/*" { capabilities = ["write"] }
    path "open/not" { capabilities = ["deny"] }
  }
}
node { policy = "read" }
node_pool "d*" { policy = "read" }
"""


class Tokens(AclPageTest):
    alloc: str

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.agent = start(cls.stack, ACL + BRANDING, client=False)
        client_of(cls.agent, cls.stack, ACL + node("alpha", "dc1", "r1"))
        wait_for("a leader", lambda: cls.agent.get("/v1/status/leader"))
        cls.root = wait_for("the first token", lambda: cls.agent.put("/v1/acl/bootstrap"))["SecretID"]
        cls.api("PUT", "/v1/namespace", {"Name": "shop"})
        for name, namespace in (("till", "shop"), ("payroll", "default")):
            text = job(name, [shell("echo ka-ching; exec sleep 3600")], Update={"MaxParallel": 0})
            cls.api("PUT", f"/v1/jobs?namespace={namespace}", {"Job": dict(text, Namespace=namespace)})
        cls.alloc = wait_for("the till runs", lambda: [
            alloc["ID"] for alloc in cls.api("GET", "/v1/allocations?namespace=shop")
            if alloc["ClientStatus"] == "running"])[0]

    def sign_in(self, secret: str) -> Browser:
        page = self.visit("/ui/tokens")
        page.fill("input[type=password]", secret)
        page.type(ENTER)
        page.see("Your token")
        self.addCleanup(page.script, "localStorage.clear()")
        return page

    def test_one_time_link_signs_in_once_and_shows_the_label(self) -> None:
        link = self.agent.cli("ui", "-authenticate", "-show-url", "-token", self.root, "payroll").stdout.split()[-1]
        page = self.browser
        self.addCleanup(page.script, "localStorage.clear()")
        page.open(link)
        page.see("<b>Staging</b>", within="aside")
        self.assertEqual(page.script("return location.pathname + location.search"), "/ui/jobs/payroll")
        self.assertEqual(page.script("return [...document.querySelectorAll('.branding *')]"
                                     ".map((each) => each.href ?? getComputedStyle(each).backgroundColor)"),
                         ["rgb(255, 0, 0)", "https://consul.example/ui"])
        page.open(link)
        page.see("Could not sign in")

    def test_anonymous_users_see_nothing(self) -> None:
        page = self.visit("/ui/")
        page.see("Sign in")
        self.assertEqual(page.text(".side nav a").strip(), "Tokens")
        page.fill("input[type=password]", "8e0f2a4c-0000-4000-8000-000000000001")
        page.type(ENTER)
        page.see("Could not sign in")

    def test_a_token_that_may_read_one_namespace(self) -> None:
        page = self.sign_in(self.token("reader", 'namespace "shop" {\n capabilities = ["list-jobs", "read-job"]\n}'))
        menu = page.text(".side nav a").splitlines()
        self.assertIn("Jobs", menu)
        self.assertFalse({"Run a job", "Nodes", "Servers", "Plugins", "Variables", "Agent log"} & set(menu))
        page.click("Jobs")
        page.see("till")
        self.assertNotIn("payroll", page.text())
        page.click("till")
        page.see("till.g[0]")
        self.assertNotRegex(page.text("main :is(button, .button)"), "Edit|Stop|Scale")
        page.click("till.g[0]")
        page.see("of 16 MiB")
        self.assertNotRegex(page.text("main :is(button, .tabs a)"), "Restart|Stop|Logs|Files|Terminal")
        self.visit(f"/ui/allocations/{self.alloc}/logs").see("Your token may not read this log")
        self.visit("/ui/clients").see("Your token may not read nodes")
        page.click("Tokens")
        page.click("Sign out")
        page.see("Sign in")

    def test_capabilities_follow_globs_deny_rules_and_variable_paths(self) -> None:
        secret = self.token("mixed", MIXED)
        granted = self.api("GET", "/v1/acl/capabilities", secret=secret)
        self.assertEqual(granted, {
            "ACLEnabled": True, "Region": "global", "Cluster": ["node:read", "node_pool:read"],
            "Namespaces": {"shop": ["dispatch-job", "variables:write"]}, "NodePools": {"default": ["node_pool:read"]}})
        for path, expected in (("open/a", True), ("open/not", False), ("other", False)):
            granted = self.api("GET", f"/v1/acl/capabilities?path={path}", secret=secret)
            self.assertEqual("variables:write" in granted["Namespaces"]["shop"], expected, path)
        anonymous = self.api("GET", "/v1/acl/capabilities", secret="")
        self.assertEqual([anonymous[key] for key in ("Cluster", "Namespaces", "NodePools")], [[], {}, {}])

    def test_without_events_blocking_queries_keep_it_live(self) -> None:
        rules = 'namespace "shop" {\n variables {\n path "*" {\n capabilities = ["list"]\n }\n }\n}'
        page = self.sign_in(self.token("lister", rules))
        page.see("No events", within="#link")
        page.click("Variables")
        page.see("No variables")
        self.api("PUT", "/v1/var/prices?namespace=shop", {"Items": {"tea": "2"}})
        page.click("prices")
        page.see("Your token may not read this variable")

    def test_a_management_token_has_logs_a_terminal_and_all_tokens(self) -> None:
        self.api("PUT", "/v1/acl/policy/some", {"Name": "some", "Rules": 'node {\n policy = "read"\n}'})
        page = self.sign_in(self.root)
        page.click("Create")
        page.fill("[name=Name]", "visitor")
        page.click("some", "label")
        page.click("Create")
        page.see("Secret ID of visitor")
        page.see("visitor", within="tbody")
        page.click("Revoke")
        page.see("Revoke visitor?", within="dialog")
        page.click("Revoke", "dialog button")
        page.wait_gone("visitor", within="tbody")
        self.visit(f"/ui/allocations/{self.alloc}/logs").see("ka-ching")
        page.click("Terminal")
        page.click("Open")
        page.until("the terminal has the keys", lambda: page.count(".xterm.focus"))
        page.type("echo in $NOMAD_JOB_NAME; exit 3" + ENTER)
        page.see("in till", "exit code 3")


if __name__ == "__main__":
    main()
