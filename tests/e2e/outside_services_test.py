# SPDX-License-Identifier: Apache-2.0
"""Every integration with an outside service survives a 429, a 503, a cut connection, a redirect and a proxy."""
import dataclasses
import json
import os
import re
import subprocess
import tempfile
import unittest
import urllib.parse
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from drover import Agent, task, wait_for
from faulty_front import Fault, FaultyFront, Handler
from image_builder import busybox_image, compress, digest, file
from image_node import ImageJob
from loopback_certificate import loopback_certificate
from oidc import Provider
from require import require

CONTENT = "content"
SECRET = "s3cret"  # is part of every credential
PROXIED_NAME = "service.test"  # only the proxy resolves it
METADATA_ADDRESS = "192.0.2.1"  # a loopback address would bypass the proxy in any case
ACCESS_KEY = {"AccessKeyId": f"id-{SECRET}", "SecretAccessKey": SECRET, "Expiration": "2200-01-01T00:00:00Z"}
ACCESS_TOKEN = json.dumps({"access_token": SECRET, "token": SECRET, "expires_in": 3600})
OCI = "application/vnd.oci.image."


def image_resources() -> dict[str, bytes]:
    image = busybox_image().extend(file("name", CONTENT))
    blobs = [image.config_blob(), *(compress(layer) for layer in image.layers)]
    config, *layers = ({"digest": digest(blob), "size": len(blob)} for blob in blobs)
    manifest = json.dumps({"schemaVersion": 2, "mediaType": OCI + "manifest.v1+json",
                           "config": config | {"mediaType": OCI + "config.v1+json"},
                           "layers": [layer | {"mediaType": OCI + "layer.v1.tar+gzip"} for layer in layers]}).encode()
    return {"/v2/": b"{}", "/v2/app/manifests/1": manifest, f"/v2/app/manifests/{digest(manifest)}": manifest,
            **{f"/v2/app/blobs/{digest(blob)}": blob for blob in blobs}}


def sts_response(action: str) -> str:
    fields = "".join(f"<{name}>{value}</{name}>" for name, value in ACCESS_KEY.items())
    return f"<{action}Response><{action}Result><Credentials>{fields}</Credentials></{action}Result></{action}Response>"


IMAGE = image_resources()
# Responses by path. Each needs an Authorization header at its own origin.
PRIVATE = {
    "/bucket/folder/a": CONTENT, "/bucket/instance": CONTENT, "/bucket/container": CONTENT,
    "/bucket": "<ListBucketResult><Contents><Key>folder/a</Key></Contents></ListBucketResult>",
    "/storage/v1/b/bucket/o/a": CONTENT, "/files/a": CONTENT,
    "/container-credentials": json.dumps(ACCESS_KEY),
    "": sts_response("AssumeRole"),
}
PUBLIC = {
    "/registry-token": ACCESS_TOKEN,
    "/latest/api/token": SECRET, "/latest/meta-data/placement/region": "eu-west-1",
    "/computeMetadata/v1/instance/service-accounts/default/token": ACCESS_TOKEN,
}
# These need the session token of IMDSv2.
INSTANCE_ROLE = {"/latest/meta-data/iam/security-credentials": "role",
                 "/latest/meta-data/iam/security-credentials/role": json.dumps(ACCESS_KEY | {"Code": "Success"})}


class Services:
    """All outside services behind one fault, and an agent that uses them."""

    def __init__(self, case: unittest.TestCase, fault: Fault, proxy: bool = False) -> None:
        self.case = case
        folder = case.enterContext(tempfile.TemporaryDirectory())
        self.certificate = loopback_certificate(folder, PROXIED_NAME)
        self.front = case.enterContext(FaultyFront(self.respond, fault, tls=self.certificate))
        self.metadata = case.enterContext(FaultyFront(self.respond, fault, METADATA_ADDRESS))
        self.foreign = case.enterContext(FaultyFront(self.respond, Fault.NONE, tls=self.certificate))
        self.proxy = case.enterContext(FaultyFront(lambda request: request.reply(502), Fault.NONE))
        self.front.foreign_url = self.metadata.foreign_url = self.foreign.url
        self.host = f"{PROXIED_NAME if proxy else '127.0.0.1'}:{self.front.server_port}"
        self.url = f"https://{self.host}"
        self.provider = Provider()
        self.provider.close()
        self.provider.issuer, self.provider.people = self.url, {"sub": "alice"}
        Path(folder, "aws").write_text("".join(
            f"[profile {name}]\nrole_arn = arn:aws:iam::1:role/{name}\ncredential_source = {source}\n"
            for name, source in (("instance", "Ec2InstanceMetadata"), ("container", "EcsContainer"))))
        self.environment = {
            **{name: "" for name in os.environ if name.startswith(("AWS_", "GOOGLE_"))},
            "HOME": folder, "SSL_CERT_FILE": self.certificate[0], "SSL_CERT_DIR": "/nonexistent",
            "AWS_CONFIG_FILE": f"{folder}/aws", "AWS_ENDPOINT_URL": self.url, "AWS_REGION": "eu-west-1",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": self.metadata.url, "AWS_CONTAINER_AUTHORIZATION_TOKEN": SECRET,
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.metadata.url}/container-credentials",
            "STORAGE_EMULATOR_HOST": self.url, "GCE_METADATA_HOST": self.metadata.url.removeprefix("http://"),
            **dict.fromkeys(("no_proxy", "NO_PROXY"), ""),
            **dict.fromkeys(("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"), self.proxy.url * proxy)}
        self.agent = case.enterContext(
            Agent('client { artifact { node_credentials_namespaces = ["*"] } }', env=self.environment))

    def respond(self, request: Handler) -> None:
        path = urllib.parse.urlsplit(request.path).path
        authorized = "Authorization" in request.headers or request.server is self.foreign
        if path in IMAGE and not authorized:
            request.reply(401, headers={"WWW-Authenticate": f'Bearer realm="{self.url}/registry-token"'})
        elif path in IMAGE:
            request.reply(200, IMAGE[path], {"Content-Type": OCI + "manifest.v1+json",
                                             "Docker-Content-Digest": digest(IMAGE[path])})
        elif path.startswith("/v1/transit/"):
            text, = json.loads(request.body).values()
            request.reply(200, json.dumps({"data": {"ciphertext": text, "plaintext": text}}))
        elif path.startswith("/v1/auth/token/"):
            request.reply(400)  # the token is not renewable
        elif (path := path.rstrip("/")) in PRIVATE:
            request.reply(*((200, PRIVATE[path]) if authorized else (403, "")))
        elif path in INSTANCE_ROLE:
            request.reply(*((200, INSTANCE_ROLE[path]) if "X-aws-ec2-metadata-token" in request.headers else (401, "")))
        elif path in PUBLIC:
            request.reply(200, PUBLIC[path])
        else:
            self.provider.answer(request, request.body)

    def start_server(self, config: str) -> Agent:
        server = Agent(config, client=False, env=self.environment)
        self.case.addCleanup(server.destroy)
        server.start(ready=False)
        wait_for("a leader", lambda: server.process.poll() is not None or server.get("/v1/status/leader"))
        self.case.assertIsNone(server.process.poll(), server.log())
        return server

    def fetch(self, source: str, **options: str) -> None:
        spec = task(command="/bin/sh", args=["-c", "cat local/*"],
                    Artifacts=[{"GetterSource": source, "GetterOptions": options, "RelativeDest": "local/"}])
        self.case.assertEqual(ImageJob(self.agent, spec).output(), CONTENT)

    def pull(self) -> None:
        config = {"image": f"{self.host}/app:1", "network_mode": "host", "args": ["cat", "/name"],
                  "auth": [{"username": "ann", "password": SECRET}]}
        self.case.assertEqual(ImageJob(self.agent, task(driver="oci", Config=config)).output(), CONTENT)

    def log_in(self) -> None:
        server = self.start_server("acl { enabled = true }")
        token = json.loads(wait_for("bootstrap", lambda: server.cli("acl", "bootstrap", "-json", ok=False).stdout))
        config = {"OIDCDiscoveryURL": self.url, "OIDCClientID": Provider.CLIENT, "OIDCClientSecret": Provider.SECRET,
                  "AllowedRedirectURIs": [self.url], "ListClaimMappings": {"groups": "groups"}}
        for command in (["auth-method", "create", "-name=oidc", "-type=OIDC", "-max-token-ttl=1h",
                         "-token-locality=local", "-config", json.dumps(config)],
                        ["binding-rule", "create", "-auth-method=oidc", "-selector=staff in list.groups",
                         "-bind-type=management"]):
            server.cli("acl", *command, env={"NOMAD_TOKEN": token["SecretID"]})
        login = {"AuthMethodName": "oidc", "RedirectURI": self.url, "ClientNonce": "nonce"}
        query = urllib.parse.urlsplit(server.put("/v1/acl/oidc/auth-url", login)["AuthURL"]).query
        self.provider.codes[SECRET] = fields = dict(urllib.parse.parse_qsl(query))
        created = server.put("/v1/acl/oidc/complete-auth", login | {"State": fields["state"], "Code": SECRET})
        self.case.assertEqual(created["Type"], "management")

    def open_keystore(self) -> None:
        self.start_server(f"""keyring "transit" {{
            active     = true
            address    = "{self.url}"
            token      = "vault-token"
            mount_path = "transit/"
            key_name   = "drover"
        }}""")


@dataclasses.dataclass
class Integration:
    name: str
    use: Callable[[Services], None]
    paths: str  # a pattern for each kind of request that it must send, separated by spaces
    # Whether it still works when every resource is at another origin. Credentials never go there.
    follows_to_other_origin: bool = False


S3 = "s3::https://s3.eu-west-1.amazonaws.com/bucket/"
INTEGRATIONS = [
    Integration("registry", Services.pull, "/v2/app/manifests/ /v2/app/blobs/", True),
    Integration("HTTP", lambda s: s.fetch(f"https://ann:{SECRET}@{s.host}/files/a"), "/files/a", True),
    Integration("S3", lambda s: s.fetch(f"s3::{s.url}/bucket/folder/", aws_access_key_id=f"id-{SECRET}",
                                        aws_access_key_secret=SECRET), r"/bucket/?\? /bucket/folder/a", True),
    Integration("EC2 metadata and STS", lambda s: s.fetch(S3 + "instance", aws_profile="instance"),
                "/latest/api/token /latest/meta-data/iam/.*/role /bucket/instance"),
    Integration("container credentials", lambda s: s.fetch(S3 + "container", aws_profile="container"),
                "/container-credentials /bucket/container"),
    Integration("GCS and GCE metadata", lambda s: s.fetch("gcs::https://www.googleapis.com/storage/v1/bucket/a"),
                "/computeMetadata/ /storage/v1/"),
    Integration("OIDC", Services.log_in, "/.well-known/ /keys /token /userinfo"),
    # A standby redirects to the active Vault, which needs the token.
    Integration("Vault transit", Services.open_keystore, "/v1/transit/encrypt/ /v1/transit/decrypt/", True),
]


def setUpModule() -> None:
    require(os.geteuid() == 0, "needs root")
    address = [f"{METADATA_ADDRESS}/32", "dev", "lo"]
    subprocess.run(["ip", "address", "add", *address], check=True)
    unittest.addModuleCleanup(lambda: subprocess.check_call(["ip", "address", "del", *address]))


class OutsideServices(unittest.TestCase):
    def use_all(self, services: Services, succeeds: Callable[[Integration], bool] = lambda _: True) -> None:
        with ThreadPoolExecutor(len(INTEGRATIONS)) as pool:
            results: list[Any] = [pool.submit(integration.use, services) for integration in INTEGRATIONS]
        paths = [request.path for request in services.front.received + services.metadata.received]
        for integration, result in zip(INTEGRATIONS, results, strict=True):
            with self.subTest(integration.name):
                self.assertNotIn(SECRET, str(result.exception()))
                if succeeds(integration):
                    result.result()
                    for pattern in integration.paths.split():
                        self.assertTrue(any(re.match(pattern, path) for path in paths), f"{pattern} in {paths}")
        self.assertNotIn(SECRET, services.agent.log())

    def test_throttling(self) -> None:
        self.use_all(Services(self, Fault.THROTTLED))

    def test_an_outage(self) -> None:
        self.use_all(Services(self, Fault.UNAVAILABLE))

    def test_a_cut_connection(self) -> None:
        self.use_all(Services(self, Fault.CUT))

    def test_a_redirect(self) -> None:
        self.use_all(Services(self, Fault.REDIRECT))

    def test_a_redirect_to_another_origin_gets_no_credential(self) -> None:
        services = Services(self, Fault.FOREIGN_REDIRECT)
        self.use_all(services, lambda integration: integration.follows_to_other_origin)
        for request in services.foreign.received:
            self.assertNotRegex(request.text, f"(?i)authorization|{SECRET}", request.path)

    def test_a_proxy_serves_all_but_metadata_services(self) -> None:
        services = Services(self, Fault.NONE, proxy=True)
        self.use_all(services)
        self.assertEqual(services.proxy.received, [])  # it only saw CONNECT


if __name__ == "__main__":
    unittest.main(verbosity=2)
