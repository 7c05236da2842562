# SPDX-License-Identifier: Apache-2.0
"""Features for matrix_test.py: templates and credentials."""
import base64
import json
from dataclasses import replace
from typing import NamedTuple

from drover import job, task, wait_for
from matrix_cluster import VAULT_TTL
from workload import RECORD, Change, Effect, Feature, Step, Workload, expect, nothing

VAULT = 'vault { role = "nomad-workloads" }\n'
CONSUL_IDENTITY = """
identity {
  name = "consul_default"
  aud  = ["consul.io"]
}
"""
SECRET_BLOCK = """
secret "s" {
  provider = "nomad"
  path     = "nomad/jobs/@id"
}
env { SECRET = "${secret.s.value}" }
"""
# Renewing the identity "short" must not renew "long". The change signal is SIGWINCH, which processes ignore by default,
# because it can arrive before the task has set its trap.
IDENTITIES = """
identity {
  name          = "short"
  aud           = ["matrix"]
  ttl           = "10s"
  file          = true
  filepath      = "local/value"
  change_mode   = "signal"
  change_signal = "SIGWINCH"
}
identity {
  name        = "long"
  aud         = ["matrix"]
  ttl         = "24h"
  file        = true
  change_mode = "restart"
}
"""
CHANGE_SCRIPT = f"""
change_script {{
  command       = "/bin/sh"
  args          = ["-c", "cd $NOMAD_TASK_DIR/..; {RECORD % 'notified'}"]
  timeout       = "2m"
  fail_on_error = true
}}
"""


def template(data: str, options: str = "", destination: str = "local/value") -> str:
    return f'template {{\ndestination = "{destination}"\ndata = "{data}"\n{options}\n}}\n'


def put_variable(w: Workload) -> None:
    w.cluster.api.put(f"/v1/var/nomad/jobs/{w.id}", {"Items": {"value": w.value}})


def put_service(w: Workload) -> None:
    w.cluster.api.run_job(job(f"{w.id}-source", [task()],
                              Services=[{"Name": w.id, "Provider": "nomad", "Tags": [w.value]}]))
    if w.version == 0:
        wait_for(f"service {w.id}", lambda: w.cluster.api.get(f"/v1/service/{w.id}"))


def put_consul_key(w: Workload) -> None:
    w.node.consul.put_key(w.id, w.value)


def put_consul_service(w: Workload) -> None:
    w.node.consul.put("/v1/catalog/register", {"Node": "external", "Address": "127.0.0.1",
                                               "Service": {"Service": w.id, "Tags": [w.value]}})


def put_secret(w: Workload) -> None:
    w.cluster.vault.put(f"/v1/secret/data/{w.id}", {"data": {"value": w.value}})


def put_file(w: Workload) -> None:
    if w.version > 0:  # version 0 of the file is downloaded as an artifact instead
        w.path("main/local/next").write_text(f"/{w.value}")
        w.path("main/local/next").rename(w.path("main/local/v0"))


def rendered(w: Workload) -> None:
    expect("rendered file", w.read("local/value"), w.value)


def env_rendered(w: Workload) -> None:
    expect("rendered file", w.read("secrets/env"), f"VALUE={w.value}")


def fixed_text(w: Workload) -> str:
    """Returns the first line of the template whose output must never change; see fixed()."""
    return w.read("secrets/fixed").partition("\n")[0]


def vault_token(w: Workload) -> str:
    token = w.cluster.vault.lookup(w.read("secrets/vault_token"))
    expect("token is renewed", token["ttl"] > VAULT_TTL / 2, True)
    return str(token["accessor"])


def vault_lease(w: Workload) -> str:
    lease = w.cluster.vault.put("/v1/sys/leases/lookup", {"lease_id": fixed_text(w)})["data"]
    expect("lease is renewed", lease["ttl"] > VAULT_TTL / 2, True)
    return str(lease["id"])


def consul_token(w: Workload) -> str:
    token = w.read("secrets/consul_token")
    expect("token is valid", token in w.node.proxy.logins, True)
    return token


def identity_renewed(w: Workload) -> None:
    token = (w.journal("started") + w.journal("notified"))[-1]
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    expect("task has a new identity", claims["iat"] >= int(w.changed_at), True)


class Source(NamedTuple):
    change: Change
    data: str
    task: str = ""
    constant: Step = nothing


VARIABLE = "{{ with nomadVar `nomad/jobs/@id` }}{{ .value }}{{ end }}"
SOURCES = {
    "variable": Source(Change(put_variable, "servers"), VARIABLE),
    "service": Source(Change(put_service, "servers"), "{{ range nomadService `@id` }}{{ index .Tags 0 }}{{ end }}"),
    "consul-key": Source(Change(put_consul_key, "consul"), "{{ key `@id` }}", CONSUL_IDENTITY, consul_token),
    "consul-service": Source(Change(put_consul_service, "consul"),
                             "{{ range service `@id` }}{{ index .Tags 0 }}{{ end }}"),
    "vault-kv": Source(Change(put_secret, "vault"), "{{ with secret `secret/@id` }}{{ .Data.data.value }}{{ end }}",
                       VAULT, vault_token),
    "file": Source(Change(put_file), "{{ print (env `NOMAD_TASK_DIR`) `/v0` | file | regexReplaceAll `/| .*` `` }}",
                   'artifact { source = "@artifacts/v0" }\n'),
}
MODES = {
    "noop": (Effect.NONE, ""),
    "signal": (Effect.NOTIFY, 'change_signal = "SIGHUP"'),
    "script": (Effect.NOTIFY, CHANGE_SCRIPT),
    "restart": (Effect.RESTART, ""),
}


def templated(source_name: str, mode: str) -> Feature:
    source, (effect, options) = SOURCES[source_name], MODES[mode]
    return Feature(f"template-{source_name}-{mode}", source.change, effect,
                   task=source.task + template(source.data, f'change_mode = "{mode}"\n{options}'),
                   setup=source.change.apply, checks=(rendered,), constant=source.constant)


def fixed(name: str, data: str, options: str = "", blocks: str = "", constant: Step = fixed_text) -> Feature:
    """Returns a feature with two templates. One follows a changing variable. The other, rendered from `data`, must keep
    its text and not restart the task."""
    base = templated("variable", "noop")
    return replace(base, name=name, task=base.task + blocks + template(data, options, "secrets/fixed"),
                   constant=constant)


TEMPLATE_FEATURES = [
    *(templated(source, mode) for source in SOURCES for mode in MODES),
    replace(templated("variable", "restart"), name="template-env", checks=(env_rendered,),
            task=template(f"VALUE={VARIABLE}", "env = true", "secrets/env")),
    replace(templated("variable", "restart"), name="template-rolling", group='update { min_healthy_time = "1s" }'),
    fixed("template-once", VARIABLE, "once = true"),
    fixed("template-timestamp", "{{ timestamp }}"),
    fixed("template-secret-env", "{{ env `SECRET` }} {{ env `VAULT_TOKEN` }}.\\n" + VARIABLE, 'change_mode = "noop"',
          blocks=VAULT + SECRET_BLOCK),
    fixed("vault-lease", "{{ with secret `consul/creds/app` }}{{ .LeaseID }}{{ end }}", blocks=VAULT,
          constant=vault_lease),
    fixed("vault-certificate", "{{ with pkiCert `pki/issue/web` `common_name=web` }}{{ .Cert | sha256Hex }}{{ end }}",
          blocks=VAULT),
    Feature("identity", Change(nothing), task=IDENTITIES, checks=(identity_renewed,)),
]
