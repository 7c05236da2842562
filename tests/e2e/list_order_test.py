#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Lists of services and runs merge several namespaces in the documented order, at every page size."""
import json
import unittest
import urllib.parse
import urllib.request
from typing import Any

from drover import Agent, job, task, wait_for

# In page token order: "a-b." sorts before "a.", although "a" sorts before "a-b".
NAMESPACES = ("a-b", "a", "b")


class ListOrder(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        for name in NAMESPACES:
            self.agent.put(f"/v1/namespace/{name}", {"Name": name})

    def submit(self, namespace: str, spec: dict[str, Any]) -> None:
        self.agent.put(f"/v1/jobs?namespace={namespace}", {"Job": spec | {"Namespace": namespace}})

    def pages(self, path: str, size: int) -> list[tuple[str, str]]:
        found, token = [], ""
        while token is not None:
            url = f"{self.agent.address}{path}&per_page={size}&next_token={urllib.parse.quote(token)}"
            with urllib.request.urlopen(url, timeout=60) as response:
                found += [(row["Namespace"], row["ID"]) for row in json.load(response)]
                token = response.headers["X-Nomad-NextToken"]
        return found

    def test_services(self) -> None:
        for namespace in NAMESPACES:
            services = [{"Name": name, "Provider": "nomad", "Tags": [namespace]} for name in ("web", "db")]
            self.submit(namespace, job("shop", [task()], count=2, Services=services))
        wait_for("all instances", lambda: all(len(self.agent.get(f"/v1/service/{name}?namespace=*")) == 6
                                              for name in ("web", "db")))
        expected = [row for namespace in NAMESPACES
                    for row in sorted(self.pages(f"/v1/service/web?namespace={namespace}", 9))]
        self.assertEqual(len(expected), 6)
        for size in (1, 2, 3, 9):
            self.assertEqual(self.pages("/v1/service/web?namespace=*", size), expected)
            self.assertEqual(self.pages("/v1/service/web?namespace=*&reverse=true", size), expected[::-1])
        for prefix in ("", "w", "x"):
            names = [name for name in ("db", "web") if name.startswith(prefix)]
            listed = self.agent.get(f"/v1/services?namespace=*&prefix={prefix}")
            self.assertEqual([(row["Namespace"], one["ServiceName"], one["Tags"])
                              for row in listed for one in row["Services"]],
                             [(namespace, name, [namespace]) for namespace in sorted(NAMESPACES) for name in names])
            self.assertEqual(len(listed), 3 if names else 0)

    def test_runs(self) -> None:
        # A job without allocations ends at once, and one that fits on no node never does.
        too_large = task(Resources={"CPU": 1, "MemoryMB": 10 ** 8})
        newest_first: list[tuple[str, str]] = []
        for number, count in enumerate((0, 1, 1, 0, 0, 1, 0, 0)):
            namespace = NAMESPACES[number % 3]
            self.submit(namespace, job(f"run-{number}", [too_large], "batch", count=count))
            self.submit(namespace, job(f"service-{number}", [task()], count=0))
            newest_first.insert(0, (namespace, f"run-{number}"))
        wait_for("the evaluations", lambda: all(row["Status"] != "pending"
                                                for row in self.agent.get("/v1/evaluations?namespace=*")))
        self.agent.delete("/v1/job/run-3?namespace=a-b&purge=true")
        for namespace in ("*", "a"):
            expected = [row for row in newest_first if namespace in ("*", row[0])]
            for size in range(1, 10):
                runs = self.agent.get(f"/v1/runs?namespace={namespace}&per_page={size}")
                self.assertEqual([(run["Namespace"], run["JobID"]) for run in runs], expected[:size])
        self.assertEqual([run["JobID"] for run in self.agent.get("/v1/runs?namespace=*&prefix=run-1&per_page=1")],
                         ["run-1"])


if __name__ == "__main__":
    unittest.main()
