# SPDX-License-Identifier: Apache-2.0
"""Builds request bodies for the cluster CA's routes with the openssl command."""
import subprocess
import uuid

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"]


def openssl(*args: str, stdin: str = "") -> str:
    return subprocess.run(["openssl", *args], input=stdin, text=True, capture_output=True, check=True).stdout


def new_key_and_pem(*options: str) -> tuple[str, str]:
    key, end, pem = openssl("req", *NEW_KEY, *options).partition("-----END PRIVATE KEY-----\n")
    return key + end, pem


def new_ca(days: int = 3650) -> dict[str, str]:
    key, certificate = new_key_and_pem("-x509", "-days", str(days), "-subj", f"/CN={uuid.uuid4()}",
                                       "-addext", "keyUsage=critical,keyCertSign")
    return {"Certificate": certificate, "PrivateKey": key}


def new_machine() -> dict[str, str]:
    """Returns an enrollment request without a token. Its CSR asks for more than a client may have."""
    _, csr = new_key_and_pem("-subj", "/CN=server.global.nomad", "-addext", "subjectAltName=DNS:server.global.nomad",
                             "-addext", "basicConstraints=CA:TRUE")
    return {"NodeID": str(uuid.uuid4()), "SecretID": str(uuid.uuid4()), "Name": "box", "CSR": csr}
