# SPDX-License-Identifier: Apache-2.0
"""Variables, and templates that read them."""
from scenario import SLEEP, Scenario, jobspec

TEMPLATE = """
template {
  data        = "COLOR={{ with nomadVar `nomad/jobs/web` }}{{ .color }}{{ end }}"
  destination = "local/env"
  env         = true
  splay       = "0s"
}
"""


class Variables(Scenario):
    def setUp(self) -> None:
        super().setUp()
        # Nomad creates its root key after the election, and rejects variables until then.
        self.wait_equal(lambda: len(self.agent.get("/.well-known/jwks.json")["keys"]), 1)

    def test_put_get_check_and_set_and_purge(self) -> None:
        self.cli("var", "put", "app/db", "user=ann", "port=5432")
        self.cli("var", "put", "other", "a=b")
        stored = self.agent.get("/v1/var/app/db")
        self.assert_has(stored, Namespace="default", Items={"user": "ann", "port": "5432"})
        self.assertEqual(self.cli("var", "list", "-out=terse", "app").split(), ["app/db"])

        update = ("PUT", f"/v1/var/app/db?cas={stored['ModifyIndex']}")
        self.assertEqual(self.agent.status(*update, {"Items": {"user": "bob"}}), 200)
        self.assertEqual(self.agent.status(*update, {"Items": {"user": "eve"}}), 409)
        self.assertEqual(self.cli("var", "get", "-item=user", "app/db"), "bob")
        self.cli("var", "purge", "app/db")
        self.assertEqual(self.agent.status("GET", "/v1/var/app/db"), 404)

    def test_lock_renewal_ignores_items(self) -> None:
        path, lock = "/v1/var/leader", {"TTL": "1h", "LockDelay": "15s"}
        held = self.agent.put(f"{path}?lock-acquire", {"Items": {"owner": "ann"}, "Lock": lock})
        self.assertEqual(self.agent.status("PUT", f"{path}?lock-renew", {**held, "Items": {"owner": "bob"}}), 200)
        self.assertEqual(self.agent.get(path)["Items"], {"owner": "ann"})
        self.assertEqual(self.agent.status("PUT", f"{path}?lock-release", held), 400)

    def test_template_restarts_task_when_variable_changes(self) -> None:
        self.cli("var", "put", "nomad/jobs/web", "color=red")
        self.submit(jobspec("web", f"echo $COLOR; {SLEEP}", task=TEMPLATE))
        alloc = self.wait_alloc("web")
        self.wait_log(alloc, "red\n")
        self.cli("var", "put", "-force", "nomad/jobs/web", "color=blue")
        self.wait_log(alloc, "red\nblue\n")
        self.assertEqual(self.agent.get(f"/v1/client/fs/cat/{alloc}?path=t/local/env"), b"COLOR=blue")
