# SPDX-License-Identifier: Apache-2.0
"""Compares docs/reference with freshly generated pages, or rewrites it if DROVER_GOLDEN_REWRITE=1."""
import difflib
import os
import unittest

from acl_page import acl_page, section
from agent_config_page import agent_config_page
from http_endpoints import read_endpoints, read_routes
from http_page import http_page
from job_page import job_page
from openapi_document import openapi_document
from proto_schema import ROOT, Schema, SourceError


class ReferencePages(unittest.TestCase):
    def setUp(self) -> None:
        self.schema = Schema()
        self.routes = read_routes()

    def check(self, name: str, generated: str) -> None:
        path = ROOT / "docs/reference" / name
        if os.environ.get("DROVER_GOLDEN_REWRITE") == "1":
            path.write_text(generated)
        if diff := "".join(difflib.unified_diff(path.read_text().splitlines(True), generated.splitlines(True))):
            self.fail(f"{path} is stale; run this test with DROVER_GOLDEN_REWRITE=1\n{diff}")

    def test_job_specification_is_current(self) -> None:
        self.check("job-specification.md", job_page(self.schema))

    def test_agent_configuration_is_current(self) -> None:
        self.check("agent-configuration.md", agent_config_page(self.schema))

    def test_acl_capabilities_are_current(self) -> None:
        self.check("acl-capabilities.md", acl_page(self.schema))

    def test_http_api_is_current(self) -> None:
        endpoints = read_endpoints(self.schema, self.routes)
        self.check("http-api.md", http_page(endpoints, self.routes))
        self.check("openapi.json", openapi_document(self.schema, endpoints))

    def test_a_key_needs_a_description(self) -> None:
        for field, generate in (("model.Job.type", job_page), ("agentconfig.Ports.http", agent_config_page)):
            del self.schema.comments["drover." + field]
            self.assertRaisesRegex(SourceError, f"{field} needs a description", generate, self.schema)

    def test_a_stated_default_must_match_the_code(self) -> None:
        self.schema.comments["drover.model.Job.priority"] = "The priority. Default: `7`."
        self.assertRaisesRegex(SourceError, "the code sets `50`", job_page, self.schema)

    def test_a_capability_needs_a_description(self) -> None:
        with self.assertRaisesRegex(SourceError, "new needs a description"):
            list(section("node", {"about": "Nodes."}, [["capability", "new", "new"]]))

    def test_new_routes_and_parameters_need_descriptions(self) -> None:
        self.routes.capabilities["GET /v1/new"] = ""
        self.routes.parameters.add("unheard")
        self.assertRaisesRegex(SourceError, "`GET /v1/new`, `unheard`", read_endpoints, self.schema, self.routes)

    def test_a_removed_route_must_not_be_described(self) -> None:
        del self.routes.capabilities["GET /v1/jobs"]
        self.assertRaisesRegex(SourceError, "no such route", read_endpoints, self.schema, self.routes)


if __name__ == "__main__":
    unittest.main()
