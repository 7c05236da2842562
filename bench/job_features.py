#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures health checks of many services, and one artifact shared by many allocations.

    bench/job_features.py            prints a table of both (uses build/release)
    bench/job_features.py services   one of: services artifacts

To limit the effect of background load, it reports CPU time, and alternates downloads with curl and tar.
"""
import glob
import os
import shutil
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from first_light import Agent, ROWS, cpu_seconds, job, median, row, show_rows, task, wait_for  # noqa: E402

SERVICES, ALLOCATIONS, SECONDS = 1000, 10, 60

# Answers every request with 200, on the port that it is given.
WEB = """
import asyncio, sys
async def answer(reader, writer):
    await reader.readuntil(b"\\r\\n\\r\\n")
    writer.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n")
    writer.close()
async def main():
    async with await asyncio.start_server(answer, "0.0.0.0", int(sys.argv[1])) as server:
        await server.serve_forever()
asyncio.run(main())
"""


def services() -> None:
    second = 10 ** 9
    check = {"Name": "up", "Type": "http", "Path": "/", "Interval": 10 * second, "Timeout": 2 * second}
    offered = [{"Name": f"service-{i}", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}
               for i in range(SERVICES // ALLOCATIONS)]
    server = task(command="/usr/bin/python3", args=["-c", WEB, "${NOMAD_PORT_http}"])
    with Agent('client { network_interface = "lo" }') as agent:
        agent.run_job(job("many", [server], count=ALLOCATIONS, Services=offered,
                          Networks=[{"DynamicPorts": [{"Label": "http"}]}]))
        agent.wait_running("many", ALLOCATIONS)
        last = f"/v1/service/service-{SERVICES // ALLOCATIONS - 1}"
        wait_for("all checks pass", lambda: [one["Status"] for one in agent.get(last)] == ["passing"] * ALLOCATIONS)
        time.sleep(10)
        before = cpu_seconds([agent.process.pid])
        time.sleep(SECONDS)
        used = cpu_seconds([agent.process.pid]) - before
    row(f"{SERVICES} services with an http check each every 10 s, server and client, % of a core",
        f"{100 * used / SECONDS:.1f}", "2", "-")


def artifacts() -> None:
    folder = tempfile.mkdtemp(dir=os.environ["TMPDIR"])
    os.mkdir(f"{folder}/files")
    for i in range(100):
        with open(f"{folder}/files/{i}", "wb") as file:
            file.write(os.urandom(1 << 20))
    subprocess.run(["tar", "-C", folder, "-czf", f"{folder}/files.tar.gz", "files"], check=True)
    with open(f"{folder}/log", "w+", encoding="utf-8") as log:
        web = subprocess.Popen([sys.executable, "-u", "-m", "http.server", "--bind", "127.0.0.1", "-d", folder, "0"],
                               stdout=log, stderr=log)
        try:
            said = wait_for("the port", lambda: open(f"{folder}/log", encoding="utf-8").read())
            url = f"http://127.0.0.1:{said.split('port ')[1].split()[0]}/files.tar.gz"
            pairs = [(by_hand(url, folder), by_drover(url)) for _ in range(3)]
        finally:
            web.terminate()
            web.wait()
        downloads = open(f"{folder}/log", encoding="utf-8").read().count("GET /files.tar.gz")
    shutil.rmtree(folder)
    row("100 allocations want one artifact of 100 MB: downloads", f"{downloads / len(pairs) - 1:.1f}", "1", "-")
    row("  its files are with the first, to curl and tar in turn (n=3)",
        f"{median([ours / theirs for theirs, ours in pairs]):.2f} (of {median([pair[0] for pair in pairs]):.2f} s)",
        "1.1", "-")


def by_hand(url: str, folder: str) -> float:
    os.mkdir(f"{folder}/here")
    start = time.monotonic()
    subprocess.run(f"curl -sSf -o files.tar.gz {url} && tar -xzf files.tar.gz", shell=True, cwd=f"{folder}/here",
                   check=True)
    took = time.monotonic() - start
    shutil.rmtree(f"{folder}/here")
    return took


def by_drover(url: str) -> float:
    with Agent() as agent:
        wanted = task(Artifacts=[{"GetterSource": url, "RelativeDest": "local/"}])
        start = time.monotonic()
        agent.run_job(job("wants", [wanted], count=100))

        pattern = f"{agent.data_dir}/alloc/*/t/local/files"
        wait_for("the first has its files", lambda: any(len(os.listdir(one)) == 100 for one in glob.glob(pattern)),
                 every=0.01)
        took = time.monotonic() - start
        agent.wait_running("wants", 100, 600)
        return took


ALL = {f.__name__: f for f in (services, artifacts)}

if __name__ == "__main__":
    for name in sys.argv[1:] or ALL:
        if name not in ALL:
            sys.exit(f"job_features.py: no figure {name!r}; there are: {' '.join(ALL)}")
        ALL[name]()
    show_rows(ROWS)
