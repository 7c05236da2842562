# SPDX-License-Identifier: Apache-2.0
"""Debian's docker-registry on loopback, with TLS and a password or bearer tokens."""
import base64
import json
import re
import shutil
import ssl
import subprocess
import tempfile
import time
import urllib.request
import uuid
from pathlib import Path
from typing import Any

from drover import wait_for
from image_builder import Image, compress, digest
from loopback_certificate import loopback_certificate
from ports import free_ports
from require import require_program

AUTH = {"username": "ann", "password": "sesame"}  # a task's auth block
OTHER_AUTH = AUTH | {"username": "bob"}
PASSWORD_HASH = "$2b$04$vwm9TjmFy.LUXDMABo3OxO00hqqq2pdjIrQFjh9nMZ6e1F8zJoKFy"
BASIC = base64.b64encode(b"ann:sesame").decode()
OCI, DOCKER = "application/vnd.oci.image.", "application/vnd.docker."


class ImageRegistry:
    """A context manager. An agent that is started with `env` trusts the registry's certificate."""

    def __init__(self, password: bool = True, tls: bool = True, bearer: bool = False) -> None:
        self.program = require_program("docker-registry")
        self.dir = Path(tempfile.mkdtemp(prefix="drover-registry-"))
        self.host = f"127.0.0.1:{free_ports(1)[0]}"
        self.url = f"{'https' if tls else 'http'}://{self.host}"
        self.cert, self.key = loopback_certificate(str(self.dir))
        self.context = ssl.create_default_context(cafile=self.cert)
        self.bearer = bearer
        self.realm = f"{self.url}/token"  # nothing serves it; a RegistryProxy substitutes its own
        self.push_tokens: dict[str, str] = {}  # by repository
        self.uploaded: set[tuple[str, str]] = set()

        self.env = {"HOME": str(self.dir)}
        self.containers = self.dir / ".config/containers"  # takes precedence over /etc/containers
        self.trust(self.host)
        self.auth_file = self.dir / "auth.json"  # for a plugin's auth.config
        self.auth_file.write_text(json.dumps({"auths": {self.host: {"auth": BASIC}}}))

        config: dict[str, Any] = {"version": "0.1", "log": {"level": "error"}, "http": {"addr": self.host},
                                  "storage": {"filesystem": {"rootdirectory": f"{self.dir}/data"}}}
        if tls:
            config["http"]["tls"] = {"certificate": self.cert, "key": self.key}
        if bearer:
            config["auth"] = {"token": {"realm": self.realm, "service": "test", "issuer": "test",
                                        "rootcertbundle": self.cert}}
        elif password:
            (self.dir / "htpasswd").write_text(f"ann:{PASSWORD_HASH}\nbob:{PASSWORD_HASH}\n")
            config["auth"] = {"htpasswd": {"realm": "test", "path": f"{self.dir}/htpasswd"}}
        (self.dir / "config.yml").write_text(json.dumps(config))

    def __enter__(self) -> "ImageRegistry":
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()
        shutil.rmtree(self.dir)

    def start(self) -> None:
        with open(self.dir / "log", "ab") as log:
            self.process = subprocess.Popen([self.program, "serve", self.dir / "config.yml"], stdout=log, stderr=log)
        wait_for("the registry", lambda: self._send("GET", f"{self.url}/v2/"))

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        """Returns the access log."""
        return (self.dir / "log").read_text()

    def token(self, scopes: list[str]) -> str:
        """Returns a JWT that grants scopes such as "repository:app:pull"."""
        def encode(data: bytes) -> str:
            return base64.urlsafe_b64encode(data).decode().rstrip("=")
        header = {"typ": "JWT", "alg": "ES256", "x5c": ["".join(Path(self.cert).read_text().splitlines()[1:-1])]}
        access = [{"type": kind, "name": name, "actions": actions.split(",")}
                  for kind, name, actions in (scope.split(":") for scope in scopes)]
        claims = {"iss": "test", "aud": "test", "exp": int(time.time()) + 3600, "jti": str(uuid.uuid4()),
                  "access": access}
        signed = ".".join(encode(json.dumps(part).encode()) for part in (header, claims))
        der = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key], input=signed.encode())
        numbers = der[4:4 + der[3]], der[6 + der[3]:]  # a sequence of two integers
        return f"{signed}.{encode(b''.join(number[-32:].rjust(32, bytes(1)) for number in numbers))}"

    def authorization(self, url: str) -> str:
        """Returns an Authorization header that allows any request to the URL."""
        if not self.bearer:
            return f"Basic {BASIC}"
        repository = "".join(re.findall("/v2/(.+)/(?:blobs|manifests)/", url))
        if repository not in self.push_tokens:
            self.push_tokens[repository] = self.token([f"repository:{repository}:pull,push"])
        return f"Bearer {self.push_tokens[repository]}"

    def trust(self, host: str) -> None:
        (self.containers / "certs.d" / host).mkdir(parents=True)
        shutil.copy(self.cert, self.containers / "certs.d" / host / "ca.crt")

    def mirror(self, name: str = "docker.io") -> None:
        """Makes this a mirror of `name`, whose own address becomes a closed port so that no request leaves the host."""
        with open(self.containers / "registries.conf", "a") as conf:
            conf.write(f'[[registry]]\nprefix = "{name}"\nlocation = "127.0.0.1:{free_ports(1)[0]}"\n'
                       f'[[registry.mirror]]\nlocation = "{self.host}"\n')

    def push(self, name: str, image: Image, compression: str = "gzip") -> str:
        """Uploads REPOSITORY:TAG and returns its full name. The manifest is Docker's for gzip, and otherwise OCI's."""
        self.push_manifest(name, self.upload(name, image, compression))
        return f"{self.host}/{name}"

    def push_index(self, name: str, images: list[Image], compression: str = "zstd") -> str:
        """Uploads a multi-platform index and returns its digest."""
        manifests = [self.push_manifest(name, self.upload(name, image, compression))
                     | {"platform": {"os": "linux", "architecture": image.architecture}} for image in images]
        index = {"schemaVersion": 2, "mediaType": OCI + "index.v1+json", "manifests": manifests}
        return str(self.push_manifest(name, index)["digest"])

    def upload(self, name: str, image: Image, compression: str = "gzip") -> dict[str, Any]:
        """Uploads an image's blobs and returns its manifest."""
        manifest, config, layer = (
            (DOCKER + "distribution.manifest.v2+json", DOCKER + "container.image.v1+json",
             DOCKER + "image.rootfs.diff.tar.gzip") if compression == "gzip" else
            (OCI + "manifest.v1+json", OCI + "config.v1+json", f"{OCI}layer.v1.tar+{compression}".rstrip("+")))
        repository = name.split(":")[0]
        return {"schemaVersion": 2, "mediaType": manifest,
                "config": self.push_blob(repository, image.config_blob()) | {"mediaType": config},
                "layers": [self.push_blob(repository, compress(data, compression)) | {"mediaType": layer}
                           for data in image.layers]}

    def push_manifest(self, name: str, manifest: dict[str, Any]) -> dict[str, Any]:
        """Returns the manifest's descriptor."""
        data = json.dumps(manifest).encode()
        self._send("PUT", f"{self.url}/v2/{name.replace(':', '/manifests/')}", data, manifest["mediaType"])
        return {"mediaType": manifest["mediaType"], "digest": digest(data), "size": len(data)}

    def push_blob(self, repository: str, data: bytes) -> dict[str, Any]:
        """Returns the blob's descriptor, without a media type."""
        name = digest(data)
        if (repository, name) not in self.uploaded:
            location = self._send("POST", f"{self.url}/v2/{repository}/blobs/uploads/")["Location"]
            self._send("PUT", f"{location}&digest={name}", data)
            self.uploaded.add((repository, name))
        return {"digest": name, "size": len(data)}

    def _send(self, method: str, url: str, body: bytes | None = None,
              media_type: str = "application/octet-stream") -> dict[str, str]:
        headers = {"Authorization": self.authorization(url), "Content-Type": media_type}
        request = urllib.request.Request(url, body, headers, method=method)
        with urllib.request.urlopen(request, context=self.context, timeout=120) as response:
            return dict(response.headers)
