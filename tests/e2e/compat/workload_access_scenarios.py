# SPDX-License-Identifier: Apache-2.0
"""What templates, secret blocks and write-only tokens may read."""
import json

from scenario import SLEEP, Scenario, fields, jobspec

PRINT = f"cat local/out; {SLEEP}"
SECRET = """
secret "s" {
  provider = "nomad"
  path     = "shared/db"
}
env { WORD = "${secret.s.v}" }
"""
SERVICE = 'service {{\nname = "{}"\nprovider = "nomad"\ntags = ["{}"]\n}}'


def template(text: str) -> str:
    return f'template {{\ndata = {json.dumps(text)}\ndestination = "local/out"\n}}'


def value(path: str) -> str:
    return "{{ with nomadVar `" + path + "` }}{{ .v }}{{ end }} "


def paths(prefix: str) -> str:
    return "{{ range nomadVarList `" + prefix + "` }}{{ .Path }} {{ end }}"


def rules(capabilities: dict[str, str]) -> str:
    blocks = "".join(f'path "{path}" {{ capabilities = ["{one}"] }}\n' for path, one in capabilities.items())
    return f'namespace "default" {{\nvariables {{\n{blocks}}}\n}}'


class WithVariables(Scenario):
    def setUp(self) -> None:
        super().setUp()
        self.wait_equal(lambda: len(self.agent.get("/.well-known/jwks.json")["keys"]), 1)
        self.cli("namespace", "apply", "team")
        for path in ("nomad/jobs", "nomad/jobs/web", "shared/db", "shared/root", "other"):
            self.agent.put(f"/v1/var/{path}", {"Items": {"v": path.upper()}})

    def team_alloc(self) -> str:
        path = "/v1/allocations?namespace=team"
        self.wait_equal(lambda: [alloc["ClientStatus"] for alloc in self.agent.get(path)], ["running"])
        return str(self.agent.get(path)[0]["ID"])


class WithoutAcls(WithVariables):
    def test_task_reads_every_variable(self) -> None:
        self.submit(jobspec("web", f"echo $WORD; {PRINT}", task=SECRET + template(value("other") + paths("shared"))))
        self.wait_log(self.wait_alloc("web"), "SHARED/DB\nOTHER shared/db shared/root ")

    def test_template_reads_services_of_its_own_namespace(self) -> None:
        self.submit(jobspec("db", group=SERVICE.format("db", "foreign")))
        self.wait_equal(lambda: len(self.agent.get("/v1/service/db")), 1)
        text = "{{ range nomadService `db` }}{{ .Tags }}{{ end }} {{ range nomadServices }}{{ .Tags }}{{ end }}"
        self.submit(jobspec("web", job='namespace = "team"', group=SERVICE.format("db", "own"), task=template(text)))
        alloc = self.team_alloc()
        self.wait_equal(lambda: self.agent.get(f"/v1/client/fs/cat/{alloc}?path=t/local/out"), b"[own] [own]")


class WithAcls(WithVariables):
    acl = True

    def attach(self, capabilities: dict[str, str], namespace: str = "default") -> None:
        self.cli("acl", "policy", "apply", f"-namespace={namespace}", "-job=web", "web", "-", stdin=rules(capabilities))

    def test_attached_policy_grants_and_denies(self) -> None:
        self.attach({"shared/*": "read", "shared/root": "deny", "nomad/jobs": "deny"})
        text = value("nomad/jobs/web") + value("shared/db") + paths("")
        self.submit(jobspec("web", f"echo $WORD; {PRINT}", task=SECRET + template(text)))
        self.wait_log(self.wait_alloc("web"), "SHARED/DB\nNOMAD/JOBS/WEB SHARED/DB nomad/jobs/web shared/db ")

    def test_denied_variable_holds_the_task_back(self) -> None:
        self.attach({"nomad/jobs": "deny"})
        text = value("nomad/jobs") + value("nomad/jobs/web") + "{{ nomadVarExists `other` }}"
        self.submit(jobspec("web", task=template(text)))
        missing = "Missing: nomad.var.block(nomad/jobs@default.global), nomad.var.get(other@default.global)"
        self.wait_equal(lambda: missing in json.dumps(self.agent.allocs("web")), True)

    def test_wildcard_does_not_deny_own_variables(self) -> None:
        self.attach({"*": "deny"})
        self.submit(jobspec("web", PRINT, task=template(value("nomad/jobs/web"))))
        self.wait_log(self.wait_alloc("web"), "NOMAD/JOBS/WEB ")

    def test_dispatched_job_waits_for_a_grant_in_another_namespace(self) -> None:
        self.submit(jobspec("web", PRINT, kind="batch", job='namespace = "team"\nparameterized {}',
                            task=template(value("shared/db@default"))))
        self.cli("job", "dispatch", "-detach", "-namespace=team", "web")
        missing = "Missing: nomad.var.block(shared/db@default.global)"
        self.wait_equal(lambda: missing in json.dumps(self.agent.get("/v1/allocations?namespace=team")), True)
        self.attach({"shared/*": "read"}, "team")
        self.wait_log(self.team_alloc(), "SHARED/DB ")

    def test_conflict_shows_items_only_to_readers(self) -> None:
        self.cli("acl", "policy", "apply", "writer", "-", stdin=rules({"shared/*": "write"}))
        writer = fields(self.cli("acl", "token", "create", "-policy=writer"))["Secret ID"]
        for token, shown in ((self.agent.token, True), (writer, False)):
            with self.assertRaisesRegex(Exception, "HTTP 409") as conflict:
                self.agent.put("/v1/var/shared/db?cas=0", {"Items": {"v": "new"}}, token=token)
            self.assertEqual("SHARED/DB" in str(conflict.exception), shown)
