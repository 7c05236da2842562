# SPDX-License-Identifier: Apache-2.0
"""An agent whose certificate comes from the cluster CA."""
import functools
import ssl
from pathlib import Path
from typing import Any

from token_agent import TokenAgent


@functools.cache
def _context(trust_bundle: str, check_address: bool) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=trust_bundle)
    context.check_hostname = check_address
    return context


class EnrolledAgent(TokenAgent):
    @property
    def address(self) -> str:
        return f"https://{self.ip}:{self.http}"

    def trust_bundle(self) -> str:
        return Path(self.data_dir, "tls/ca.pem").read_text()

    def request(self, *args: Any, **options: Any) -> Any:
        # A rotation or a restore changes the bundle. Only a server's certificate contains the machine's address.
        self.tls_context = _context(self.trust_bundle(), check_address=Path(self.data_dir, "server").exists())
        return super().request(*args, **options)
