# SPDX-License-Identifier: Apache-2.0
"""What an HTTP request can learn and change beyond its own namespace, and what the audit log records of it."""
import json
import tempfile
import unittest
import urllib.error
import urllib.request
import uuid
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from urllib.parse import quote

from drover import DEADLINE, ApiError, job, task, wait_for
from storage import Storage, volume_file
from token_agent import TokenAgent

AUDIT = """
audit {
  enabled = true
  filter "reads" {
    endpoints  = ["/v1/jobs", "/v1/job/*", "/v1/client/gc", "/v1/agent/keyring/*"]
    stages     = ["*"]
    operations = ["GET"]
  }
}
"""


class WithAgent(unittest.TestCase):
    def start(self, config: str = "", acl: bool = True, client: bool = True) -> None:
        self.agent = TokenAgent(f"acl {{ enabled = {json.dumps(acl)} }}\n{config}", client=client)
        self.addCleanup(self.agent.destroy)
        self.agent.start(ready=False)
        if acl:
            self.agent.token = wait_for("bootstrap", lambda: self.agent.put("/v1/acl/bootstrap"))["SecretID"]
        wait_for("a leader", lambda: self.agent.get("/v1/namespaces"))
        for name in ("red", "blue"):
            self.agent.put("/v1/namespace", {"Name": name})
        if client:
            self.agent.wait_ready()

    def token(self, *namespaces: str, rules: str = "") -> str:
        """Creates a token that may write to the namespaces."""
        name = str(uuid.uuid4())
        rules += "".join(f'\nnamespace "{one}" {{ policy = "write" }}' for one in namespaces)
        self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        return str(self.agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"])

    def open(self, path: str, headers: dict[str, str], method: str = "GET") -> Any:
        request = urllib.request.Request(self.agent.address + path, headers=headers, method=method)
        try:
            return urllib.request.urlopen(request, timeout=DEADLINE)
        except urllib.error.HTTPError as error:
            return error


class Jobs(WithAgent):
    def test_a_job_is_authorized_in_the_namespace_that_it_is_stored_in(self) -> None:
        self.start(client=False)
        red = self.token("red")
        for query, own, status in (("blue", "red", 403), ("", "blue", 403), ("red", "blue", 200)):
            body = {"Job": dict(job("web", [task()]), Namespace=own)}
            self.assertEqual(self.agent.status("PUT", f"/v1/jobs?namespace={query}", body, token=red), status)
        self.assertEqual([one["Namespace"] for one in self.agent.get("/v1/jobs?namespace=*")], ["red"])

    def test_pagination_reaches_every_id(self) -> None:
        self.start(acl=False, client=False)
        ids = ["a", "b\nb", "c\x1b", "d\t", "e%0A", "f\u00e9", "g"]
        for name in ids:
            self.agent.run_job(job(name, [task()], count=0))
        seen, token = [], ""
        for _ in ids:
            with self.open(f"/v1/jobs?per_page=1&next_token={quote(token)}", {}) as response:
                seen += [one["ID"] for one in json.load(response)]
                token = response.headers.get("X-Nomad-NextToken", "")
            self.assertRegex(token, "^[!-~]*$")
        self.assertEqual((seen, token), (ids, ""))

    def test_placement_failures_describe_nodes_only_with_node_read(self) -> None:
        volume = f'host_volume "classified" {{ path = "{self.enterContext(tempfile.TemporaryDirectory())}" }}'
        self.start(f'client {{\n meta {{ owner = "classified" }}\n {volume}\n}}')
        mounts = 'host_volume "missing" { policy = "write" }\n'
        tokens = {False: self.token("default", rules=mounts),
                  True: self.token("default", rules=mounts + 'node { policy = "read" }')}
        picky = job("picky", [task()], Constraints=[{"LTarget": "${meta.owner}", "Operand": "=", "RTarget": "me"}])
        disk = job("disk", [task()], Volumes={"v": {"Name": "v", "Type": "host", "Source": "missing"}})
        eval_id = self.agent.run_job(picky)
        wait_for("the failure", lambda: self.agent.get(f"/v1/evaluation/{eval_id}").get("FailedTGAllocs"))
        probe = quote('JobID == "picky" and FailedTGAllocs.g.Shortages is not empty')

        for allowed, token in tokens.items():
            for path, body in (("/v1/job/picky/plan", picky), ("/v1/job/disk/plan", disk), ("/v1/validate/job", disk),
                               ("/v1/jobs", disk), (f"/v1/evaluation/{eval_id}", None), ("/v1/evaluations", None),
                               ("/v1/job/picky/evaluations", None)):
                with self.subTest(path, allowed=allowed):
                    response = self.agent.request("PUT" if body else "GET", path, body and {"Job": body}, token=token)
                    self.assertEqual("classified" in json.dumps(response), allowed)
                    if body is not disk:
                        self.assertIn("${meta.owner} = me", json.dumps(response))
            with self.subTest("filter", allowed=allowed):
                count = self.agent.get(f"/v1/evaluations/count?filter={probe}", token=token)["Count"]
                self.assertEqual(count > 0, allowed)
            with self.open("/v1/event/stream?topic=Evaluation&index=1", {"X-Nomad-Token": token}) as stream:
                event = next(line for line in stream if b"meta.owner" in line)
            self.assertEqual(b"classified" in event, allowed)


class Tokens(WithAgent):
    def setUp(self) -> None:
        self.start(client=False)

    def upload(self, **fields: Any) -> Any:
        token = {"AccessorID": str(uuid.uuid4()), "SecretID": str(uuid.uuid4()), "Type": "management"}
        return self.agent.put("/v1/acl/token", token | fields)

    def test_an_uploaded_token_keeps_its_expiry(self) -> None:
        def in_hours(hours: int) -> str:
            return (datetime.now(timezone.utc) + timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")
        for expiry, status in ((in_hours(-16), 403), (in_hours(2), 200)):
            token = self.upload(ExpirationTime=expiry, ExpirationTTL="8h0m0s")
            self.assertEqual(token["ExpirationTime"], expiry)
            self.assertEqual(self.agent.status("GET", "/v1/jobs", token=token["SecretID"]), status)
        self.assertEqual(self.upload(**dict(token, ExpirationTTL="8h0m0s"))["ExpirationTime"], expiry)
        with self.assertRaisesRegex(ApiError, "the token's TTL is"):
            self.upload(ExpirationTime=in_hours(10**6))

    def test_a_secret_belongs_to_one_token(self) -> None:
        first, second = self.upload(), self.upload()
        for accessor in (str(uuid.uuid4()), second["AccessorID"]):
            with self.assertRaisesRegex(ApiError, "already has this SecretID"):
                self.upload(AccessorID=accessor, SecretID=first["SecretID"])
        with self.assertRaisesRegex(ApiError, "bootstrap already done"):
            self.agent.put("/v1/acl/bootstrap", {"BootstrapSecret": first["SecretID"]}, token="")
        self.agent.delete("/v1/acl/token/" + first["AccessorID"])
        self.assertEqual(self.agent.status("GET", "/v1/jobs", token=first["SecretID"]), 403)


class Browsers(WithAgent):
    def status(self, host: str, headers: dict[str, str], method: str = "GET") -> int:
        path = "/v1/jobs" if method == "GET" else "/v1/system/gc"
        with self.open(path, {"Host": host, "X-Nomad-Token": self.agent.token, **headers}, method) as response:
            return int(response.status)

    def post(self, host: str) -> int:
        return self.status(host, {"Origin": f"http://{host}"}, "POST")

    def test_an_open_loopback_agent_refuses_foreign_names(self) -> None:
        self.start(acl=False, client=False)
        for host in ("page.example:4646", "localhost.page.example", "127.0.0.1.page.example", "notlocalhost"):
            self.assertEqual(self.post(host), 403, host)
        for headers in ({"User-Agent": "Mozilla/5.0"}, {"Accept-Language": "en"}):
            self.assertEqual(self.status("page.example", headers), 403)
        for host in ("localhost:4646", "LOCALHOST.", "app.localhost", "127.0.0.1:4646", "[::1]:4646"):
            self.assertEqual(self.post(host), 200, host)
        self.assertEqual(self.status("page.example", {}), 200, "not a browser")

    def test_with_acls_only_a_configured_list_restricts_names(self) -> None:
        self.start(client=False)
        self.assertEqual(self.post("page.example"), 200)
        self.start('http_allowed_hosts = ["Proxy.example"]', client=False)
        self.assertEqual((self.post("page.example"), self.post("proxy.example:8080")), (403, 200))


class Audit(WithAgent):
    def logged(self, endpoint: str) -> list[str]:
        """Returns the namespace of each audit log entry for `endpoint`. Ignores an unfinished last line."""
        lines = Path(self.agent.data_dir, "audit/audit.log").read_text().split("\n")[:-1]
        requests = (json.loads(line)["payload"]["request"] for line in lines)
        return [one["namespace"]["id"] for one in requests if one["endpoint"] == endpoint]

    def check(self, acl: bool) -> None:
        self.start(AUDIT, acl=acl)
        blue = self.token("blue") if acl else ""
        web = job("web", [task()], Update={"MaxParallel": 1})
        self.agent.run_job(dict(web, Namespace="blue"))
        [alloc] = wait_for("a running task", lambda: [
            one for one in self.agent.get("/v1/job/web/allocations?namespace=blue")
            if (one["TaskStates"] or {}).get("t", {}).get("State") == "running"])
        deployment = self.agent.get("/v1/job/web/deployment?namespace=blue")["ID"]

        with self.subTest("filter"):
            with self.assertRaisesRegex(ApiError, "has no action"):
                self.agent.get(f"/v1/job/web/action?allocID={alloc['ID']}&task=t&action=missing")
            self.agent.get("/v1/client/gc")
            self.assertEqual(self.logged("/v1/job/web/action"), ["blue", "blue"])
            self.assertEqual(len(self.logged("/v1/client/gc")), 2)
            self.assertEqual(self.logged("/v1/job/web/allocations"), [])
            for action, lines in (("list", 0), ("install", 2)):
                self.agent.status("GET", f"/v1/agent/keyring/{action}")
                self.assertEqual(len(self.logged(f"/v1/agent/keyring/{action}")), lines)
        for method, path in (("GET", f"/v1/evaluation/{alloc['EvalID']}"), ("GET", f"/v1/deployment/{deployment}"),
                             ("GET", f"/v1/client/fs/ls/{alloc['ID']}"), ("PUT", f"/v1/allocation/{alloc['ID']}/stop")):
            with self.subTest(path):
                self.agent.request(method, path + "?namespace=red", token=blue)
                self.assertEqual(self.logged(path), ["blue"] * (2 if method == "PUT" else 1))
        with self.subTest("multiregion"):
            self.agent.put("/v1/job/wide", {"Job": dict(job("wide", [task()]), Namespace="blue",
                                                        Multiregion={"Regions": [{"Name": "global", "Count": 0}]})})
            self.assertEqual(self.logged("/v1/job/wide"), ["blue", "blue"])

    def test_with_acls(self) -> None:
        self.check(acl=True)

    def test_without_acls(self) -> None:
        self.check(acl=False)


class Volumes(WithAgent):
    def test_external_ids_belong_to_their_namespace(self) -> None:
        storage = Storage()
        self.addCleanup(storage.destroy)
        self.start()
        storage.run(self.agent)
        plugin = 'plugin { policy = "read" }'
        tokens = {name: self.token(name, rules=plugin) for name in ("red", "blue")}
        secret = "-secret=key=sesame"

        def volume(team: str, command: str, *args: str, file: str = "", token: str = "", error: str = "") -> str:
            done = self.agent.cli("volume", *command.split(), f"-namespace={team}", *args, stdin=file, ok=not error,
                                  token=token or tokens[team])
            with self.subTest(command, args=args, file=file[-30:]):
                self.assertIn(error, done.stderr)
            return str(done.stdout)

        def external_ids(team: str) -> list[str]:
            response = self.agent.get(f"/v1/volumes/external?plugin_id=dirs&namespace={team}", token=tokens[team])
            return [one["ExternalID"] for one in response["Volumes"]]

        for team in tokens:
            volume(team, "create", "-", file=volume_file(team))
            volume(team, "snapshot create", team, team)
        with self.subTest("lists"):
            self.assertEqual((external_ids("red"), external_ids("blue")), (["vol-red"], ["vol-blue"]))
            listed = volume("red", "snapshot list", "-plugin=dirs", secret)
            self.assertEqual(("snap-red" in listed, "snap-blue" in listed), (True, False))

        foreign = "belongs to another namespace"
        shared = volume_file("shared", 'external_id = "vol-blue"')
        volume("red", "register", "-", file=shared, error=foreign)
        volume("red", "create", "-", file=volume_file("a", 'clone_id = "vol-blue"'), error=foreign)
        volume("red", "create", "-", file=volume_file("b", 'snapshot_id = "snap-blue"'), error=foreign)
        volume("red", "create", "-", file=volume_file("c", 'snapshot_id = "./snap-blue"'), error="no source volume")
        volume("red", "snapshot delete", secret, "dirs", "snap-blue", error=foreign)
        self.assertEqual(storage.names("volumes"), ["vol-blue", "vol-red"])

        volume("red", "create", "-", file=volume_file("clone", 'clone_id = "vol-red"'))
        volume("red", "create", "-", file=volume_file("restored", 'snapshot_id = "snap-red"'))
        volume("red", "snapshot delete", secret, "dirs", "snap-red")
        self.assertEqual(storage.names("snapshots"), ["snap-blue"])

        # Even after blue renames its volume, red must not be able to create one with the original name, because the CSI
        # plugin would return blue's volume for it.
        volume("blue", "register", "-", file=volume_file("blue", 'name = "renamed"'))
        volume("red", "create", "-", file=volume_file("blue"), error=foreign)

        volume("red", "register", "-", file=shared, token=self.token("red", "blue", rules=plugin))
        self.assertIn("vol-blue", external_ids("red"))
        volume("red", "delete", "shared", error=foreign)
        volume("red", "deregister", "shared")
        volume("blue", "delete", "blue")
        self.assertNotIn("vol-blue", storage.names("volumes"))


if __name__ == "__main__":
    unittest.main()
