#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Takes the screenshots of docs/operating/web-ui.md from a local cluster of real agents. As root, after a build.

    tests/launcher/launch.py pictures -- tests/e2e/ui/pictures.py [FOLDER]
"""
import contextlib
import os
import re
import sys
from typing import Any

from browser import Browser
from troubled_cluster import FakeGpus, crashing, gpu_job, unreachable
from ui_fixture import EIGHT_GPUS, client_of, job, node, shell, start, wait_for, wait_nodes

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../..", "docs", "images")
SERVER = 'name = "server-1"\nserver {\n default_scheduler_config {\n scheduler_algorithm = "spread"\n }\n}'
NODES = ["ams-a1", "ams-a2", "ams-a3", "ams-b1", "ams-b2", "ams-g1", "ams-g2", "fra-c1", "fra-g1", "fra-h1"]
CARD = "nvidia/gpu/NVIDIA H200"
SERVE = """i=0; while :; do i=$((i + 1)); echo "$(date +%T) GET /cart/$((i * 37 % 900)) 200 $((i * 7 % 40 + 3)) ms"
head -c $((i % 7 * 900000)) /dev/zero | md5sum > /dev/null; sleep 1; done"""
STDERR = """loading 18,204 orders
connecting to postgres.service.consul:5432
error: password authentication failed for user "billing\""""
FILE = """job "checkout" {
  group "api" {
    count = 3

    update {
      canary           = 1
      min_healthy_time = "1s"
    }

    task "server" {
      driver = "raw_exec"

      config {
        command = "/bin/sleep"
        args    = ["3600"]
      }

      env {
        RELEASE = "2.4.0"
      }

      resources {
        cpu    = 4000
        memory = 6144
      }
    }
  }
}
"""


def run(server: Any, name: str, count: int, cpu: int, gigabytes: int, device: Any = None) -> None:
    resources = {"CPU": cpu, "MemoryMB": 1024 * gigabytes, "Devices": [device] if device else None}
    script = SERVE if name == "storefront" else "exec sleep 3600"
    server.run_job(dict(job(name, [shell(script, "server", Resources=resources)], count=count, Name="main",
                            Spreads=[{"Attribute": "${node.unique.name}", "Weight": 50}]), Datacenters=["*"]))


def with_more_cores(folder: str) -> dict[str, str]:
    """Returns the environment of the eight-GPU test machine with eight cores per socket instead of one."""
    def part(kind: str, first: int, threads: int, inside: str = "", more: str = "") -> str:
        cpus, nodes = hex(2**threads - 1 << first), hex(1 << first // 16)
        return (f'<object type="{kind}" os_index="{first}" cpuset="{cpus}" complete_cpuset="{cpus}" nodeset="{nodes}" '
                f'complete_nodeset="{nodes}" {more}>{inside}</object>')

    def cache(first: int) -> str:
        cores = [part("Core", at, 2, part("PU", at, 1) + part("PU", at + 1, 1)) for at in range(first, first + 8, 2)]
        return part("L3Cache", first, 8, "".join(cores), 'depth="3" cache_type="0"')

    with open(EIGHT_GPUS["HWLOC_XMLFILE"], encoding="utf-8") as small:
        text = small.read().replace(str(2**40), str(32 * 2**30))
    for old, new in (("0x1", "0xffff"), ("0x2", "0xffff0000"), ("0x3", "0xffffffff")):
        text = text.replace(f'cpuset="{old}"', f'cpuset="{new}"')
    firsts = iter(range(0, 32, 8))
    text = re.sub(r'(?s)<object type="Core".*?</object>', lambda _: cache(next(firsts)) + cache(next(firsts)), text)
    with open(os.path.join(folder, "machine.xml"), "w", encoding="utf-8") as large:
        large.write(text)
    return dict(EIGHT_GPUS, HWLOC_XMLFILE=large.name)


def add_problems(server: Any) -> None:
    for name, weight in (("vision", 3), ("speech", 1)):
        server.put("/v1/namespace", {"Name": name, "FairShareWeight": weight})
    for spec in (crashing("invoices", STDERR), unreachable("payments", "port open"),
                 gpu_job("pretrain", "vision", "H200", 4), gpu_job("explore", "speech", "L40S", 2),
                 gpu_job("finetune", "speech", "H200", 2), gpu_job("distill", "vision", "H200", 4)):
        scope = f"?namespace={spec.get('Namespace', 'default')}"
        evaluation = server.put(f"/v1/jobs{scope}", {"Job": spec | {"Datacenters": ["*"]}})["EvalID"]
        wait_for("the scheduler", lambda: server.get(f"/v1/evaluation/{evaluation}{scope}")["Status"] != "pending")


def build_cluster(stack: contextlib.ExitStack) -> Any:
    server = start(stack, SERVER, client=False)
    machines = {"g": with_more_cores(server.dir), "h": FakeGpus(server.dir).env}
    for name in NODES:
        size = "cpu_total_compute = 48000\n memory_total_mb = 65536"
        text = node(name, {"ams": "amsterdam", "fra": "frankfurt"}[name[:3]], name[4], size)
        client_of(server, stack, text, env=machines.get(name[4]))
    wait_nodes(server, len(NODES))
    add_problems(server)
    for name, count, cpu, gigabytes, device in (
            ("training", 2, 14000, 20, {"Name": CARD, "Count": 4}),
            ("inference", 6, 3000, 5, {"Name": CARD, "Memory": "48 GiB"}),
            ("notebook", 4, 1000, 2, {"Name": f"{CARD} MIG 1g.18gb"}),
            ("postgres", 3, 12000, 24, None), ("search", 5, 8000, 14, None), ("storefront", 7, 7000, 4, None)):
        run(server, name, count, cpu, gigabytes, device)
        server.wait_running(name, count)
    run(server, "warehouse", 2, 8000, 80)
    server.cli("job", "run", server.job_file(FILE))
    server.cli("job", "run", "-detach", server.job_file(FILE.replace("2.4.0", "2.5.0")))
    wait_for("the canary", lambda: server.get("/v1/job/checkout/deployment")["TaskGroups"]["api"]["HealthyAllocs"] == 1)
    return server


def take_all(page: Browser, server: Any, folder: str) -> None:
    def visit(path: str, scheme: str, *texts: str, height: int = 800) -> None:
        page.devtools("Emulation.setDeviceMetricsOverride", width=1280, height=height, deviceScaleFactor=1,
                      mobile=False)
        page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        page.open(f"{server.address}/ui/{path}")
        page.see(*texts)

    def take(name: str) -> None:
        with open(os.path.join(folder, f"{name}.png"), "wb") as file:
            file.write(page.screenshot())

    visit("", "dark", "Rack c", "Rack a", "Rack g", "storefront", "Job failed", height=1100)
    take("cluster")
    visit("jobs/invoices", "light", "authentication failed", "invoices.g[0]")
    take("job")
    visit("run/checkout", "dark", "RELEASE")
    page.fill(".cm-content", FILE.replace("2.4.0", "2.6.0").replace("6144", "71680"))
    page.click("Plan")
    page.see("cannot be placed")
    take("plan")
    visit(f"clients/{server.allocs('training')[0]['NodeID']}", "light", "training.main", height=948)
    take("node")
    visit(f"allocations/{server.allocs('storefront')[0]['ID']}", "dark", "Memory")
    page.until("the graphs are full", lambda: page.count('.graph[aria-label$=": 50 samples"]'))
    take("allocation")
    visit("gpus", "light", "finetune", "explore", "GPU-hours", height=1280)
    take("gpus")


def main() -> None:
    folder = sys.argv[1] if len(sys.argv) > 1 else FOLDER
    os.makedirs(folder, exist_ok=True)
    with contextlib.ExitStack() as stack:
        server = build_cluster(stack)
        take_all(stack.enter_context(contextlib.closing(Browser())), server, folder)


if __name__ == "__main__":
    main()
