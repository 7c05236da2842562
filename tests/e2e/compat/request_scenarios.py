# SPDX-License-Identifier: Apache-2.0
"""Tests requests that include server-set fields, or that name different namespaces in different places."""
from typing import Any

from drover import job, task
from scenario import Scenario, differs, jobspec


def idle_job(name: str, **fields: Any) -> dict[str, Any]:
    return dict(job(name, [task()], count=0), **fields)


class Requests(Scenario):
    def test_server_set_fields_are_ignored(self) -> None:
        self.agent.run_job(idle_job("pay"))
        self.agent.run_job(idle_job("other", ParentID="pay", Dispatched=True, DispatchIdempotencyToken="x",
                                    NomadTokenID="x", Version=7, StatusDescription="x"))
        self.assert_has(self.agent.get("/v1/job/other"), ParentID="", Dispatched=False, DispatchIdempotencyToken="",
                        NomadTokenID="", Version=0, StatusDescription="")

        self.agent.run_job(idle_job("convert", Type="batch", ParameterizedJob={}))
        path = "/v1/job/" + self.agent.put("/v1/job/convert/dispatch", {"Payload": "YQ=="})["DispatchedJobID"]
        edited = dict(self.agent.get(path), Priority=60, ParentID="pay", Payload="Yg==")
        # Unlike Nomad, drover accepts an edit of a dispatched job, because its released versions do.
        self.assertEqual(self.agent.status("PUT", path, {"Job": edited}), differs(nomad=500, drover=200))
        self.assert_has(self.agent.get(path), ParentID="convert", Dispatched=True, Payload="YQ==",
                        Priority=differs(nomad=50, drover=60))

    def test_namespace_precedence(self) -> None:
        def namespaces_of(name: str) -> list[str]:
            return [one["Namespace"] for one in self.agent.get("/v1/jobs?namespace=*") if one["ID"] == name]
        for name in ("query", "body", "object"):
            self.agent.put("/v1/namespace", {"Name": name})

        for query, body, expected in (("query", "body", "query"), ("default", "", "default"), ("", "body", "body"),
                                      ("", "", "object")):
            request = {"Namespace": body, "Job": idle_job(expected, Namespace="object")}
            plan = self.agent.put(f"/v1/job/{expected}/plan?namespace={query}", dict(request, Diff=True))
            self.assertEqual([one["New"] for one in plan["Diff"]["Fields"] if one["Name"] == "Namespace"], [expected])
            self.agent.put(f"/v1/jobs?namespace={query}", request)
            self.assertEqual(namespaces_of(expected), [expected])
        self.agent.put("/v1/job/query/evaluate?namespace=query", {"JobID": "query", "Namespace": "body"})

        self.cli("job", "run", "-detach", "-namespace=query", "-",
                 stdin=jobspec("file", count=0, job='namespace = "object"'))
        self.assertEqual(namespaces_of("file"), ["object"])

        result = self.agent.put("/v1/validate/job?namespace=query", {"Job": idle_job("web", Namespace="missing")})
        self.assertIn('nonexistent namespace "missing"', result["Error"])
        result = self.agent.put("/v1/volume/host/create?namespace=query",
                                {"Volume": {"Name": "data", "Namespace": "object", "PluginID": "mkdir"}})
        self.assert_has(result["Volume"], Namespace="object")
        # Nomad takes a variable's namespace from the body. drover takes it from the URL, as its released versions do.
        result = self.agent.put("/v1/var/app?namespace=query", {"Namespace": "object", "Items": {"key": "value"}})
        self.assert_has(result, Namespace=differs(nomad="object", drover="query"))
