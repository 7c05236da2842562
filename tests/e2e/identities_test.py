# SPDX-License-Identifier: Apache-2.0
"""Workload identities: their API access, verification by third parties, and renewal across agent crashes."""
import base64
import hashlib
import json
import os
import subprocess
import unittest
from typing import Any

from drover import Agent, ApiError, job, task, wait_for

ISSUER = "https://drover.example"
BANK = "bank.example"
# Calls the API with the task's identity, then prints a line for each renewal signal.
SCRIPT = """
ask() { echo "$1 $(curl -s -o /dev/null -w '%{http_code}' -H "X-Nomad-Token: $NOMAD_TOKEN" "$API/v1/$1")"; }
trap 'echo told' HUP
ask var/nomad/jobs/web; ask var/nomad/jobs/api; ask service/none; ask job/web; echo asked
cd "$NOMAD_SECRETS_DIR"; echo "$NOMAD_UNIX_ADDR" | grep -q "$PWD/api.sock" && echo "at its socket"
while :; do sleep 0.1; done
"""
NAMESPACE = """
name = "default"
required_extra_claims { team = "data" }
optional_extra_claims {
  place = "${node.datacenter}/${job.id}/${task.name} ${job.meta.none}"
  other = "not asked for"
}
"""

PKCS1_SHA256 = bytes.fromhex("3031300d060960864801650304020105000420")  # the DigestInfo prefix (RFC 8017, 9.2)


def unpack(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def verified(token: str, keys: dict[str, Any]) -> dict[str, Any]:
    """Verifies the token's RS256 signature against the JWKS, and returns its claims."""
    header, claims, signature = token.split(".")
    key = next(key for key in keys["keys"] if key["kid"] == json.loads(unpack(header))["kid"])
    modulus, exponent = (int.from_bytes(unpack(key[part]), "big") for part in ("n", "e"))
    size = (modulus.bit_length() + 7) // 8
    signed = pow(int.from_bytes(unpack(signature), "big"), exponent, modulus).to_bytes(size, "big")
    digest = PKCS1_SHA256 + hashlib.sha256(f"{header}.{claims}".encode()).digest()
    if signed != b"\0\1" + b"\xff" * (size - len(digest) - 3) + b"\0" + digest:
        raise AssertionError("the signature is wrong")
    return dict(json.loads(unpack(claims)))


class Identities(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent("acl { enabled = true }")
        self.addCleanup(self.agent.destroy)
        with open(self.agent.config, encoding="utf-8") as file:
            config = file.read()
        with open(self.agent.config, "w", encoding="utf-8") as file:
            file.write(config.replace("server {", f'server {{\n  oidc_issuer = "{ISSUER}"', 1))
        self.agent.start(ready=False)
        wait_for("leader", lambda: self.agent.get("/v1/status/leader"))
        self.management = str(json.loads(wait_for(
            "bootstrap", lambda: self.agent.cli("acl", "bootstrap", "-json", ok=False).stdout))["SecretID"])

    def cli(self, *args: str, token: str = "", ok: bool = True, stdin: str | None = None) -> str:
        done = self.agent.cli(*args, ok=ok, stdin=stdin, env={"NOMAD_TOKEN": token or self.management})
        return str(done.stdout + done.stderr)

    def run_task(self, name: str) -> str:
        """Runs the job and returns its allocation ID."""
        identities = [{"Name": "bank", "Audience": [BANK], "File": True, "TTL": 4 * 10**9, "ChangeMode": "signal",
                       "ChangeSignal": "SIGHUP", "ExtraClaims": ["place", "not-offered"]}]
        spec = job(name, [task(command="/bin/sh", args=["-c", SCRIPT], Env={"API": self.agent.address},
                               Identity={"Env": True, "File": True}, Identities=identities)])
        path = os.path.join(self.agent.dir, f"{name}.json")
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"Job": spec}, file)
        self.cli("job", "run", "-json", "-detach", path)
        return str(wait_for("its allocation", lambda: json.loads(
            self.cli("job", "allocs", "-json", name, ok=False).split("\n\n")[0] or "[]"))[0]["ID"])

    def token(self, alloc: str, file: str) -> str:
        with open(os.path.join(self.agent.alloc_dir(alloc), "t", "secrets", file), encoding="utf-8") as secret:
            return secret.read()

    def at_socket(self, alloc: str, path: str, token: str = "") -> str:
        """Returns the HTTP status of a request to the Task API socket."""
        done = subprocess.run(["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "--unix-socket", "api.sock",
                               "-H", f"X-Nomad-Token: {token}", f"http://task{path}"],
                              cwd=os.path.join(self.agent.alloc_dir(alloc), "t", "secrets"), capture_output=True,
                              text=True, check=False)
        return done.stdout

    def checked(self, token: str) -> dict[str, Any]:
        """Verifies the token through OIDC discovery, as a third party would, and returns its claims."""
        place = self.agent.get("/.well-known/openid-configuration")
        self.assertEqual(place["jwks_uri"], f"{ISSUER}/.well-known/jwks.json")
        claims = verified(token, self.agent.get("/.well-known/jwks.json"))
        self.assertEqual((claims["aud"], claims["iss"]), (BANK, ISSUER))
        return claims

    def test_identities_authenticate_verify_and_renew(self) -> None:
        self.cli("var", "put", "nomad/jobs/web", "a=b")
        self.cli("var", "put", "nomad/jobs/api", "a=b")
        self.cli("namespace", "apply", "-", stdin=NAMESPACE)
        web = self.run_task("web")
        wait_for("its answers", lambda: "asked" in self.cli("alloc", "logs", web, ok=False))
        log = self.cli("alloc", "logs", web)
        self.assertEqual(log.split("asked")[0].split("\n")[:4],
                         ["var/nomad/jobs/web 200", "var/nomad/jobs/api 403", "service/none 200", "job/web 403"])
        api = self.run_task("api")
        wait_for("the other task", lambda: "asked" in self.cli("alloc", "logs", api, ok=False))
        rules = 'namespace "default" { policy = "read" }'
        self.cli("acl", "policy", "apply", "-job", "web", "-job", "api", "readers", "-", stdin=rules)
        for alloc in (web, api):
            self.assertIn("web", self.cli("job", "status", token=self.token(alloc, "nomad_token")))
        self.cli("namespace", "apply", "team")
        self.agent.cli("acl", "policy", "apply", "-job", "web", "of-team", "-", stdin=rules,
                       env={"NOMAD_TOKEN": self.management, "NOMAD_NAMESPACE": "team"})
        self.assertIn("Namespace = team", self.cli("acl", "policy", "info", "of-team"))

        own = self.token(web, "nomad_token")
        wait_for("its own address", lambda: "at its socket" in self.cli("alloc", "logs", web))
        for token, status in (("", "401"), ("nobody", "403"), (own, "200")):
            self.assertEqual(self.at_socket(web, "/v1/var/nomad/jobs/web", token), status)
        socket = os.stat(os.path.join(self.agent.alloc_dir(web), "t", "secrets", "api.sock"))
        self.assertEqual(socket.st_mode & 0o777, 0o600)

        first = self.token(web, "nomad_bank.jwt")
        claims = self.checked(first)
        self.assertEqual((claims["sub"], claims["nomad_allocation_id"]), ("global:default:web:g:t:bank", web))
        self.assertEqual(claims["extra_claims"], {"team": "data", "place": "dc1/web/t ${job.meta.none}"})
        self.assertEqual(verified(own, self.agent.get("/.well-known/jwks.json"))["extra_claims"], {"team": "data"})
        with self.assertRaises(ApiError) as refused:
            self.agent.get("/v1/jobs?token=" + first)
        self.assertEqual(refused.exception.code, 403)
        wait_for("a new token", lambda: self.token(web, "nomad_bank.jwt") != first)
        wait_for("the signal", lambda: "told" in self.cli("alloc", "logs", web))

        self.agent.kill9()
        last = self.token(web, "nomad_bank.jwt")
        self.agent.start(ready=False)
        wait_for("a new token of the next agent", lambda: self.token(web, "nomad_bank.jwt") != last)
        self.checked(self.token(web, "nomad_bank.jwt"))
        self.assertEqual(self.at_socket(web, "/v1/var/nomad/jobs/web", own), "200")
        self.assertIn("web", self.cli("job", "status", token=own))
        self.cli("job", "stop", "-detach", "web")
        wait_for("its end", lambda: "403 (Permission denied)" in self.cli("job", "status", token=own, ok=False))


if __name__ == "__main__":
    unittest.main()
