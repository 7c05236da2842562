# SPDX-License-Identifier: Apache-2.0
"""Features for matrix_test.py: services, checks and the resources that an allocation holds."""
import json
import urllib.request
from dataclasses import replace
from pathlib import Path

from consul import VERSION_CONSTRAINT
from storage import volume_file
from template_features import VAULT, vault_token
from workload import Change, Effect, Feature, Workload, expect

JOB_UPDATE = Change(Workload.submit, "servers")
HTTPD = "echo @id > local/index.html; busybox httpd -f -p $NOMAD_PORT_http -h local &"
HTTP_CHECK = """
port = "http"
check {
  type     = "http"
  path     = "/index.html"
  interval = "2s"
  timeout  = "1m"
}
"""
SCRIPT_CHECK = """
check {
  type     = "script"
  task     = "main"
  command  = "/bin/sh"
  args     = ["-c", "test -e $NOMAD_TASK_DIR/index.html || exit 2"]
  interval = "2s"
  timeout  = "1m"
}
"""
HOST_VOLUME = """
volume "data" {
  type   = "host"
  source = "shared"
}
"""
CSI_VOLUME = """
volume "data" {
  type            = "csi"
  source          = "@id"
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
"""
MOUNT = """
volume_mount {
  volume      = "data"
  destination = "/data"
}
"""
LOCK = ("drover", "var", "lock", "-address=https://127.0.0.1:4646", "-ca-cert=/var/lib/drover/tls/ca.pem",
        "-tls-server-name=client.global.nomad", "-token=@lock_token", "-ttl=3m", "-verbose", "-shell=false",
        "locks/@id")
# A standby task that waits for the lock held by the main task. The standby exits if it acquires the lock or gives up,
# which ends the allocation. As the group's leader task, it is stopped before the main task releases the lock.
STANDBY = f"""
task "standby" {{
  driver = "raw_exec"
  leader = true
  config {{
    command = "/bin/sh"
    args    = {json.dumps(["-c", 'until [ -e $NOMAD_ALLOC_DIR/journal ]; do sleep 1; done; exec "$@@"', "standby",
                           *LOCK, "/bin/false"])}
  }}
}}
"""


def service(provider: str, check: str = "") -> str:
    block = f'\nservice {{\nname = "@id"\nprovider = "{provider}"\ntags = ["@value"]\n{check}\n}}\n'
    return block + (VERSION_CONSTRAINT if provider == "consul" else "")


def network(mode: str) -> str:
    return f'network {{\nmode = "{mode}"\nport "http" {{}}\n}}\n'


def registered(w: Workload) -> None:
    expect("service tags", [one["Tags"] for one in w.cluster.api.get(f"/v1/service/{w.id}")], [[w.value]])


def registered_in_consul(w: Workload) -> None:
    expect("service tags", [one["Tags"] for one in w.node.consul.named(w.id)], [[w.value]])


def is_healthy(w: Workload) -> bool:
    return w.version % 2 == 0


def toggle_health(w: Workload) -> None:
    page = w.path("main/local/index.html")
    if is_healthy(w):
        page.touch()
    else:
        page.unlink()


def health_reported(w: Workload) -> None:
    # The response can be null just after a restart.
    checks = w.node.agent.get(f"/v1/client/allocation/{w.alloc['ID']}/checks") or {}
    expect("checks", [check["Status"] for check in checks.values()], ["success" if is_healthy(w) else "failure"])


def health_in_consul(w: Workload) -> None:
    expect("checks in Consul", w.node.consul.statuses(w.id), ["passing" if is_healthy(w) else "critical"])


def download(w: Workload) -> str:
    return w.read("local/file")


def downloaded(w: Workload) -> None:
    expect("artifact", download(w).split()[0], f"/{w.value}/file")


def create_csi_volume(w: Workload) -> None:
    w.cluster.api.cli("volume", "create", "-", stdin=volume_file(w.id))


def has_device(w: Workload) -> None:
    devices, = w.cluster.api.get(f"/v1/allocation/{w.alloc['ID']}")["AllocatedResources"]["Tasks"]["main"]["Devices"]
    expect("devices", [w.read("local/devices")], devices["DeviceIDs"])


def port_forwarded(w: Workload) -> None:
    instance, = w.cluster.api.get(f"/v1/service/{w.id}")
    with urllib.request.urlopen(f"http://{instance['Address']}:{instance['Port']}/", timeout=60) as response:
        expect("response", response.read().decode().strip(), w.id)


def locked(w: Workload) -> None:
    expect("lock is held", bool(w.cluster.api.get(f"/v1/var/locks/{w.id}").get("Lock")), True)
    expect("standby is waiting", "is locked: waiting" in w.path("alloc/logs/standby.stderr.0").read_text(), True)


# The service's tag shows that a job update has reached the client.
SERVICE = Feature("service", JOB_UPDATE, group=service("nomad"), checks=(registered,))


def checked(name: str, provider: str, check: str) -> Feature:
    return Feature(name, Change(toggle_health), group=network("host") + service(provider, check), prelude=HTTPD,
                   checks=(health_reported, health_in_consul) if provider == "consul" else (health_reported,))


def stored(name: str, directory: str, group: str) -> Feature:
    """Returns a feature that tests persistent storage: the first allocation writes its ID into the directory, and its
    replacements must find that ID there."""
    def stored_data(w: Workload) -> str:
        return Path(f"/proc/{w.pid()}/root{directory}/{w.id}").read_text()
    return replace(SERVICE, name=name, driver="exec", group=group + SERVICE.group, constant=stored_data,
                   prelude=f"[ -e {directory}/@id ] || echo $NOMAD_ALLOC_ID > {directory}/@id")


def replaced(feature: Feature) -> Feature:
    """The same feature with destructive job updates."""
    return replace(feature, name=f"{feature.name}-replaced", effect=Effect.REPLACE,
                   task=feature.task + '\nenv { VALUE = "@value" }')


def both_updates(feature: Feature) -> tuple[Feature, Feature]:
    return feature, replaced(feature)


ALLOC_FEATURES = [
    *both_updates(SERVICE),
    *both_updates(Feature("consul-service", JOB_UPDATE, task=service("consul"), checks=(registered_in_consul,))),
    checked("http-check", "nomad", HTTP_CHECK),
    checked("consul-http-check", "consul", HTTP_CHECK),
    checked("consul-script-check", "consul", SCRIPT_CHECK),
    replace(SERVICE, name="vault-token", task=VAULT, constant=vault_token),
    replaced(Feature("vault-token", JOB_UPDATE, task=VAULT, checks=(vault_token,))),
    replace(SERVICE, name="artifact", task='artifact { source = "@artifacts/file" }', constant=download),
    replaced(Feature("artifact", JOB_UPDATE, task='artifact { source = "@artifacts/@value/file" }',
                     checks=(downloaded,))),
    *both_updates(stored("sticky-disk", "/alloc/data", "ephemeral_disk { sticky = true }")),
    *both_updates(replace(stored("host-volume", "/data", HOST_VOLUME), task=MOUNT)),
    *both_updates(replace(stored("csi-volume", "/data", CSI_VOLUME), task=MOUNT, setup=create_csi_volume)),
    *both_updates(replace(SERVICE, name="device", task='resources {\ndevice "mock/gpu/x1" {}\n}',
                          prelude="echo $MOCK_DEVICES > local/devices", checks=(registered, has_device))),
    *both_updates(Feature("bridge", JOB_UPDATE, group=network("bridge") + service("nomad", 'port = "http"'),
                          prelude=HTTPD, checks=(registered, port_forwarded))),
    replace(SERVICE, name="lock", group=STANDBY + SERVICE.group, wrapper=LOCK, checks=(registered, locked)),
]
