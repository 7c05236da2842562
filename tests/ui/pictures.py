#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Takes the pictures of docs/ui.md anew, of a cluster of real agents on this machine. As root, after a build.

    tests/ui/pictures.py [FOLDER]
"""
import contextlib
import os
import sys
from typing import Any

from browser import Browser
from scene import client_of, gpus, job, node, shell, start, wait_for, wait_nodes

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "ui")
# The nodes with GPUs tell hwloc to see a larger machine than this one may be.
LARGE = {"HWLOC_SYNTHETIC": "pack:2 numa:1 l3:2 core:4 pu:2"}
SERVER = 'name = "server-1"\nserver {\n default_scheduler_config {\n scheduler_algorithm = "spread"\n }\n}'
NODES = [("ams-a1", "a", 0), ("ams-a2", "a", 0), ("ams-a3", "a", 0), ("ams-b1", "b", 0), ("ams-b2", "b", 0),
         ("ams-g1", "g", 8), ("ams-g2", "g", 8), ("fra-c1", "c", 0), ("fra-c2", "c", 0), ("fra-h1", "h", 4)]
SERVE = """i=0; while :; do i=$((i + 1)); echo "$(date +%T) GET /cart/$((i * 37 % 900)) 200 $((i * 7 % 40 + 3)) ms"
head -c $((i % 7 * 900000)) /dev/zero | md5sum > /dev/null; sleep 1; done"""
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


def run(server: Any, name: str, count: int, cpu: int, gigabytes: int, gpu: int = 0) -> None:
    resources = {"CPU": cpu, "MemoryMB": 1024 * gigabytes, "Devices": [{"Name": "gpu", "Count": gpu}] if gpu else None}
    script = SERVE if name == "storefront" else "exec sleep 3600"
    server.run_job(dict(job(name, [shell(script, "server", Resources=resources)], count=count, Name="main",
                            Spreads=[{"Attribute": "${node.unique.name}", "Weight": 50}]), Datacenters=["*"]))


def build_cluster(stack: contextlib.ExitStack) -> Any:
    server = start(stack, SERVER, client=False)
    for name, rack, count in NODES:
        size = "cpu_total_compute = 48000\n memory_total_mb = 65536"
        text = node(name, {"ams": "amsterdam", "fra": "frankfurt"}[name[:3]], rack, size)
        client_of(server, stack, text + (gpus(count) if count else ""), env=LARGE if count else None)
    wait_nodes(server, len(NODES))
    for name, count, cpu, gigabytes, gpu in (("training", 2, 14000, 20, 4), ("inference", 6, 3000, 5, 1),
                                             ("postgres", 3, 12000, 24, 0), ("search", 5, 8000, 14, 0),
                                             ("storefront", 7, 7000, 4, 0), ("queue", 4, 5000, 9, 0)):
        run(server, name, count, cpu, gigabytes, gpu)
        server.wait_running(name, count)
    run(server, "warehouse", 2, 8000, 80)
    server.cli("job", "run", server.job_file(FILE))
    server.cli("job", "run", "-detach", server.job_file(FILE.replace("2.4.0", "2.5.0")))
    wait_for("the canary", lambda: server.get("/v1/job/checkout/deployment")["TaskGroups"]["api"]["HealthyAllocs"] == 1)
    return server


def take_all(page: Browser, server: Any, folder: str) -> None:
    def visit(path: str, scheme: str, *texts: str) -> None:
        page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        page.open(f"{server.address}/ui/{path}")
        page.see(*texts)

    def take(name: str) -> None:
        with open(os.path.join(folder, f"{name}.png"), "wb") as file:
            file.write(page.picture())

    visit("", "dark", "Rack h", "Rack a", "Rack g", "storefront")
    take("cluster")
    visit("jobs/checkout", "light", "1 of 3 healthy", "checkout.api[2]")
    take("job")
    visit("run/checkout", "dark", "RELEASE")
    page.fill(".cm-content", FILE.replace("2.4.0", "2.6.0").replace("6144", "71680"))
    page.click("Plan")
    page.see("cannot be placed")
    take("plan")
    visit(f"clients/{server.allocs('training')[0]['NodeID']}", "light", "training.main")
    take("node")
    visit(f"allocations/{server.allocs('storefront')[0]['ID']}", "dark", "Memory")
    page.until("the graphs are full", lambda: page.count('.graph[aria-label$=": 50 samples"]'))
    take("allocation")


def main() -> None:
    folder = sys.argv[1] if len(sys.argv) > 1 else FOLDER
    os.makedirs(folder, exist_ok=True)
    with contextlib.ExitStack() as stack:
        server = build_cluster(stack)
        take_all(stack.enter_context(contextlib.closing(Browser())), server, folder)


if __name__ == "__main__":
    main()
