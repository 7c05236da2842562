# SPDX-License-Identifier: Apache-2.0
"""A self-signed server certificate for 127.0.0.1."""
import subprocess


def loopback_certificate(directory: str, *names: str) -> tuple[str, str]:
    """Returns the paths of a new certificate, which is also valid for `names`, and its key."""
    cert, key = f"{directory}/loopback.pem", f"{directory}/loopback-key.pem"
    valid_for = ",".join(["IP:127.0.0.1", *(f"DNS:{name}" for name in names)])
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=test", "-addext", f"subjectAltName={valid_for}", "-out", cert, "-keyout", key],
                   check=True, capture_output=True)
    return cert, key
