# SPDX-License-Identifier: Apache-2.0
"""Stands in for a Consul agent, of which Debian has none: services, checks, keys and discovery as the
documentation of Consul's HTTP API describes them. It runs HTTP and TCP checks itself, lets TTL checks expire, and may
be away.
"""
import base64
import json
import re
import socket
import threading
import time
import urllib.error
import urllib.request
import uuid
from typing import Any

from stand_in import Asked, Said, StandIn, claims_of

UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0}
VERSION = "1.20.1"
ENVOY = "1.31.2"


def seconds(text: str) -> float:
    """Of a duration as Go writes it."""
    return sum(float(number) * UNITS[unit] for number, unit in re.findall(r"([\d.]+)(ms|s|m|h)", text))


class Consul(StandIn):
    def __init__(self) -> None:
        self.index = 10
        self.services: dict[str, dict[str, Any]] = {}
        self.checks: dict[str, dict[str, Any]] = {}
        self.keys: dict[str, tuple[str, int]] = {}
        self.calls: list[str] = []  # PUTs
        self.told: dict[str, dict[str, Any]] = {}  # each service as it was registered last, by id
        self.entries: list[dict[str, Any]] = []    # of PUT /v1/config
        self.debug_config: dict[str, Any] = {"DNSPort": 8600}
        self.token = ""             # empty: anybody may do everything
        self.logins: dict[str, dict[str, Any]] = {}  # claims of who has logged in, by the token given
        self.askers: dict[str, set[str]] = {}        # tokens by which each path was asked for
        self.over = threading.Event()
        super().__init__()
        self.prober = threading.Thread(target=self.run_checks, daemon=True)
        self.prober.start()

    # -- life ----------------------------------------------------------------------------------------------------------

    def forget(self) -> None:
        """All services and checks, as a Consul does whose data directory was lost."""
        with self.changed:
            self.services.clear()
            self.checks.clear()

    def pass_time(self, some: float) -> None:
        """For the checks: what was due by then is due now."""
        with self.changed:
            for check in self.checks.values():
                check["due"] -= some

    def close(self) -> None:
        self.over.set()
        super().close()

    # -- what tests look at and do -------------------------------------------------------------------------------------

    def named(self, name: str) -> list[dict[str, Any]]:
        with self.changed:
            return [service for service in self.services.values() if service["Service"] == name]

    def statuses(self, name: str) -> list[str]:
        with self.changed:
            ids = [service["ID"] for service in self.services.values() if service["Service"] == name]
            return sorted(check["Status"] for check in self.checks.values() if check["ServiceID"] in ids)

    def put_key(self, key: str, value: str) -> None:
        with self.changed:
            self.touch()
            self.keys[key] = (value, self.index)

    def touch(self) -> None:
        self.index += 1
        self.changed.notify_all()

    # -- checks --------------------------------------------------------------------------------------------------------

    def run_checks(self) -> None:
        while not self.over.wait(0.1):
            with self.changed:
                due = [check for check in self.checks.values() if check["due"] <= time.monotonic()]
            for check in due:
                told = check["definition"]
                status, output = ("critical", "TTL expired") if told.get("TTL") else self.probe(told)
                with self.changed:
                    self.set_status(check, status, output)

    def set_status(self, check: dict[str, Any], status: str, output: str) -> None:
        told = check["definition"]
        check["due"] = time.monotonic() + seconds(told.get("TTL") or told["Interval"])
        if check["Status"] != status:
            self.touch()
        check.update(Status=status, Output=output)

    @staticmethod
    def probe(told: dict[str, Any]) -> tuple[str, str]:
        timeout = seconds(told["Timeout"])
        try:
            if "HTTP" in told:
                request = urllib.request.Request(told["HTTP"], method=told.get("Method", "GET"))
                with urllib.request.urlopen(request, timeout=timeout) as response:
                    return "passing", f"HTTP GET {told['HTTP']}: {response.status}"
            host, port = told["TCP"].rsplit(":", 1)
            socket.create_connection((host, int(port)), timeout).close()
            return "passing", "TCP connect: Success"
        except urllib.error.HTTPError as error:
            return "warning" if error.code == 429 else "critical", str(error)
        except OSError as error:
            return "critical", str(error)

    # -- the API -------------------------------------------------------------------------------------------------------

    def respond(self, asked: Asked) -> Said:
        token = asked.headers.get("X-Consul-Token") or ""
        headers = {} if asked.path.startswith("agent/") else {"X-Consul-Index": str(self.index)}
        with self.changed:
            self.askers.setdefault(asked.path, set()).add(token)
            if asked.method == "POST" and asked.path == "acl/login":
                return self.login(json.loads(asked.body))
            if self.token and token != self.token and token not in self.logins:
                return Said(403, b"Permission denied")
            if asked.path == "acl/token/self":
                return Said(200, json.dumps({"SecretID": token}).encode())
            if asked.path == "acl/logout":
                return Said(200 if self.logins.pop(token, None) else 403)
            if asked.method == "PUT":
                self.calls.append(asked.path)
                return Said(*self.put(asked.path, asked.body), headers)
            self.wait(asked.query)
            status, said = self.get(asked.path, asked.query)
            return Said(status, said, headers and {"X-Consul-Index": str(self.index)})

    def login(self, asked: dict[str, Any]) -> Said:
        """Whoever has an identity gets a token; real ones check its signature."""
        claims = claims_of(asked["BearerToken"])
        if asked["AuthMethod"] != "nomad-workloads":
            return Said(403, b"ACL not found: auth method not found")
        token = str(uuid.uuid4())
        self.logins[token] = claims
        return Said(200, json.dumps({"AccessorID": str(uuid.uuid4()), "SecretID": token, "Local": True}).encode())

    def wait(self, query: dict[str, str]) -> None:
        if "index" in query:
            self.changed.wait_for(lambda: self.index > int(query["index"]) or not self.server,
                                  seconds(query.get("wait", "5m")))

    def put(self, path: str, body: bytes) -> tuple[int, bytes]:
        if path == "agent/service/register":
            self.register(json.loads(body))
        elif path == "config":
            self.entries.append(json.loads(body))
        elif path.startswith("agent/service/deregister/"):
            name = path.removeprefix("agent/service/deregister/")
            if not self.services.pop(name, None):
                return 404, f'Unknown service ID "{name}"'.encode()
            self.checks = {key: check for key, check in self.checks.items() if check["ServiceID"] != name}
        elif path.startswith("agent/check/deregister/"):
            self.checks.pop(path.removeprefix("agent/check/deregister/"), None)
        elif path.startswith("agent/check/update/"):
            check = self.checks.get(path.removeprefix("agent/check/update/"))
            if not check:
                return 404, b"Unknown check ID"
            told = json.loads(body)
            self.set_status(check, told["Status"], told["Output"])
        else:
            return 405, b"method PUT not allowed"
        self.touch()
        return 200, b""

    def register(self, told: dict[str, Any]) -> None:
        self.told[told["ID"]] = told
        self.services[told["ID"]] = {
            "ID": told["ID"], "Service": told["Name"], "Tags": told.get("Tags") or [], "Meta": told.get("Meta") or {},
            "Port": told.get("Port", 0), "Address": told.get("Address", ""),
            "TaggedAddresses": {"lan_ipv4": {"Address": told.get("Address", ""), "Port": told.get("Port", 0)},
                                **(told.get("TaggedAddresses") or {})},
            "Weights": told.get("Weights") or {"Passing": 1, "Warning": 1},
            "EnableTagOverride": told.get("EnableTagOverride", False), "Datacenter": "dc1"}
        for check in told.get("Checks") or []:
            if "AliasService" in check:
                continue
            before = self.checks.get(check["CheckID"], {})
            self.checks[check["CheckID"]] = {
                "Node": "consul-1", "CheckID": check["CheckID"], "Name": check["Name"],
                "Output": before.get("Output", ""),
                "Status": before.get("Status") or check.get("Status") or "critical", "ServiceID": told["ID"],
                "ServiceName": told["Name"], "definition": check,
                "due": time.monotonic() + seconds(check["TTL"] if check.get("TTL") else "0s")}

    def get(self, path: str, query: dict[str, str]) -> tuple[int, bytes]:
        node = {"ID": "c-1", "Node": "consul-1", "Address": "127.0.0.1", "Datacenter": "dc1", "Meta": {}}
        if path.startswith("kv/"):
            return self.get_keys(path.removeprefix("kv/"), query)
        if path.startswith("health/service/"):
            said: Any = [{"Node": node, "Service": service,
                          "Checks": [self.shown(c) for c in self.checks.values() if c["ServiceID"] == service["ID"]]}
                         for service in self.services.values()
                         if service["Service"] == path.removeprefix("health/service/")]
        elif path == "agent/self":
            said = {"Config": {"Datacenter": "dc1", "NodeName": "consul-1", "NodeID": "c-1", "Server": True,
                               "Revision": "abc", "Version": VERSION},
                    "xDS": {"SupportedProxies": {"envoy": [ENVOY]}},
                    "DebugConfig": self.debug_config, "Member": {"Name": "consul-1", "Tags": {"segment": ""}}}
        elif path == "agent/services":
            said = self.services
        elif path == "agent/checks":
            said = {key: self.shown(check) for key, check in self.checks.items()}
        elif path == "catalog/services":
            said = {service["Service"]: service["Tags"] for service in self.services.values()}
        elif path == "catalog/nodes":
            said = [node]
        elif path == "catalog/datacenters":
            said = ["dc1"]
        else:
            return 404, b"404 page not found"
        return 200, json.dumps(said).encode()

    def get_keys(self, name: str, query: dict[str, str]) -> tuple[int, bytes]:
        if "recurse" not in query:
            return (200, self.keys[name][0].encode()) if name in self.keys else (404, b"")
        found = [{"Key": key, "Value": base64.b64encode(value.encode()).decode(), "Flags": 0, "LockIndex": 0,
                  "CreateIndex": index, "ModifyIndex": index}
                 for key, (value, index) in sorted(self.keys.items()) if key.startswith(name)]
        return (200, json.dumps(found).encode()) if found else (404, b"")

    @staticmethod
    def shown(check: dict[str, Any]) -> dict[str, Any]:
        return {key: value for key, value in check.items() if key not in ("definition", "due")}
