# SPDX-License-Identifier: Apache-2.0
"""The order and pagination of lists."""
import json
import urllib.parse
import urllib.request

from scenario import Scenario, differs, jobspec


class Paging(Scenario):
    acl = True

    def pages(self, path: str, field: str, **query: str) -> list[list[str]]:
        """Reads a list in pages of two, and returns one field of each row."""
        pages = []
        while True:
            url = f"{self.agent.address}{path}?per_page=2&{urllib.parse.urlencode(query)}"
            request = urllib.request.Request(url, headers={"X-Nomad-Token": self.agent.token})
            with urllib.request.urlopen(request) as response:
                pages.append([row[field] for row in json.load(response)])
                query["next_token"] = response.headers["X-Nomad-NextToken"]
            if not query["next_token"]:
                return pages

    def test_paged_lists_keep_their_order(self) -> None:
        self.cli("namespace", "apply", "team")
        for name, namespace in (("b", "default"), ("c", "team"), ("a", "default")):
            self.agent.put("/v1/acl/token", {"Name": name, "Type": "management"})
            self.submit(jobspec(name, kind="batch", job=f'namespace = "{namespace}"\nparameterized {{}}'))

        tokens = "/v1/acl/tokens"
        self.assertEqual(self.pages(tokens, "Name"), [["Bootstrap Token", "b"], ["c", "a"]])
        self.assertEqual(self.pages(tokens, "Name", reverse="true"), [["a", "c"], ["b", "Bootstrap Token"]])
        self.assertEqual(self.pages(tokens, "Name", filter='Name == "c"'), [["c"]])
        # Without pages, drover keeps the order of its earlier releases.
        order = [token[differs(nomad="CreateIndex", drover="AccessorID")] for token in self.agent.get(tokens)]
        self.assertEqual(order, sorted(order))

        child, again, other = (self.agent.put(f"/v1/job/{name}/dispatch?idempotency_token=t", {})["DispatchedJobID"]
                               for name in "aab")
        self.assertEqual(child, again)
        self.assertNotEqual(child, other)

        statuses = "/v1/jobs/statuses"
        self.assertEqual(self.pages(statuses, "ID"), [["a", "b"]])
        self.assertEqual(self.pages(statuses, "ID", namespace="*"), [["a", "c"], ["b"]])
        for name in (child, other):
            self.wait_alloc(name)
        children, parents = self.pages(statuses, "ID", include_children="true")
        self.assertEqual((sorted(children), parents), ([child, other], ["a", "b"]))
