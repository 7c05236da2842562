# SPDX-License-Identifier: Apache-2.0
"""ACLs, namespaces and quotas."""
from scenario import Scenario, differs, fields, jobspec


class Acls(Scenario):
    acl = True

    def test_token_is_limited_to_its_namespace(self) -> None:
        self.cli("acl", "bootstrap", code=1, error="ACL bootstrap already done")
        self.cli("namespace", "apply", "team")
        self.cli("acl", "policy", "apply", "writers", "-", stdin='namespace "team" { policy = "write" }')
        created = fields(self.cli("acl", "token", "create", "-name=ci", "-policy=writers"))
        token = created["Secret ID"]

        spec = jobspec("web", count=0)
        self.cli("job", "run", "-detach", "-namespace=team", "-", stdin=spec, token=token)
        self.cli("job", "run", "-detach", "-", stdin=spec, token=token, code=1, error="Permission denied")
        self.submit(spec)
        for secret, visible in ((token, ["team"]), (self.agent.token, ["default", "team"])):
            jobs = self.agent.get("/v1/jobs?namespace=*", token=secret)
            self.assertEqual([job["Namespace"] for job in jobs], visible)
        self.assertEqual(self.agent.status("GET", "/v1/nodes", token=token), 403)
        self.assertEqual(self.agent.status("GET", "/v1/jobs?namespace=team", token=""), 403)

        self.cli("acl", "token", "delete", created["Accessor ID"])
        self.assertEqual(self.agent.status("GET", "/v1/jobs?namespace=team", token=token), 403)

    def test_token_with_an_unknown_policy_is_stored_with_a_warning(self) -> None:
        warning = differs(nomad="", drover='Warning: the policy "wirters" does not exist')
        self.cli("acl", "policy", "apply", "writers", "-", stdin='namespace "default" { policy = "write" }')
        created = fields(self.cli("acl", "token", "create", "-policy=wirters", error=warning))
        accessor, secret = created["Accessor ID"], created["Secret ID"]
        self.cli("acl", "token", "info", accessor, error=warning)
        self.cli("acl", "token", "self", token=secret, error=warning)
        self.cli("acl", "token", "update", "-policy=writers", "-policy=wirters", accessor, error=warning)
        self.assertEqual(self.agent.cli("acl", "token", "update", "-policy=writers", accessor).stderr, "")
        self.assertEqual(self.agent.cli("acl", "token", "self", token=secret).stderr, "")

    def test_empty_list_warns_of_an_unknown_namespace(self) -> None:
        warning = differs(nomad="", drover='Warning: the namespace "speach" does not exist')
        self.cli("namespace", "apply", "speech")
        for command in ("job status", "eval list", "deployment list", "service list", "var list -out=table",
                        "volume status"):
            self.cli(*command.split(), "-namespace=speach", error=warning)
            self.assertNotIn("Warning", self.agent.cli(*command.split(), "-namespace=speech").stderr)
        self.cli("job", "status", "-namespace=speach", "web", code=1, error=warning)

    def test_quotas_need_no_license(self) -> None:
        # Nomad has quotas only in its Enterprise edition.
        self.assertEqual(self.agent.status("GET", "/v1/quotas"), differs(nomad=501, drover=200))
        for region in ("global", "Global"):
            spec = f'name = "q"\nlimit {{\nregion = "{region}"\nregion_limit {{ cpu = 100 }}\n}}'
            done = self.agent.cli("quota", "apply", "-", stdin=spec, ok=False)
            self.assertEqual((done.returncode, "the known regions are: global" in done.stderr),
                             differs(nomad=(1, False), drover=(0, region == "Global")))
