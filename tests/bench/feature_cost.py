# SPDX-License-Identifier: Apache-2.0
"""Measures exec tasks, usage statistics, templates, health checks, artifacts and plugins, for drover only."""
import glob
import os
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from drover import BUILD, job, task, wait_for
from harness import (Options, Results, Table, bench_program, percent_of_core, repeat, running_agent, seconds_until,
                     wait_until_idle)
from ports import free_ports

SECOND = 10 ** 9
# Answers every request with 200, on the port that it is given.
WEB_SERVER = """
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


def exec_tasks() -> Results:
    tasks = [task(driver="exec", KillSignal="SIGKILL")]
    with running_agent() as agent:
        start = seconds_until(agent, job("many", tasks, count=100), "Running", pause=0.01)
        began = time.monotonic()
        agent.delete("/v1/job/many")
        wait_for("the tasks' end", lambda: agent.get("/v1/job/many/summary")["Summary"]["g"]["Complete"] == 100)
        stop = time.monotonic() - began
        wait_until_idle(agent)
        single = median(seconds_until(agent, job(f"one-{index}", tasks), "Running") for index in range(10))
    return {"One exec task, submission to running, ms": single * 1000,
            "100 exec tasks, submission to all running, s": start, "100 exec tasks, stop to all complete, s": stop}


def usage_statistics() -> Results:
    with running_agent() as agent:
        seconds_until(agent, job("load", [task()], count=1000), "Running", pause=0.1)
        wait_for("the deployment", lambda: agent.get("/v1/job/load/deployment")["Status"] == "successful", every=0.5)
        wait_until_idle(agent)
        # A request makes the driver sample the task every second, for the next 30 seconds.
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(agent.get, [f"/v1/client/allocation/{one['ID']}/stats" for one in agent.allocs("load")]))
        pids = [agent.process.pid, *agent.find_processes("drover-driver-raw_exec")]
        return {"Sampling the usage of 1,000 tasks every second, % of a core": percent_of_core(pids, 10)}


def templates() -> Results:
    block = {"DestPath": "secrets/value", "ChangeMode": "noop",
             "EmbeddedTmpl": "{{ with nomadVar `nomad/jobs/load` }}{{ .value }}{{ end }}"}
    with running_agent() as agent:
        agent.put("/v1/var/nomad/jobs/load", {"Items": {"value": "old"}})
        seconds_until(agent, job("load", [task(Templates=[block])], count=100), "Running", pause=0.01)
        files = [Path(agent.alloc_dir(alloc["ID"]), "t/secrets/value") for alloc in agent.allocs("load")]
        time.sleep(5)  # a change soon after another is delayed on purpose
        start = time.monotonic()
        agent.put("/v1/var/nomad/jobs/load", {"Items": {"value": "new"}})
        for file in files:
            wait_for("the new value", lambda: file.read_text() == "new", every=0.002)
        return {"From a variable's change until 100 templates are rendered, s": time.monotonic() - start}


def health_checks() -> Results:
    check = {"Name": "up", "Type": "http", "Path": "/", "Interval": 10 * SECOND, "Timeout": 2 * SECOND}
    services = [{"Name": f"service-{index}", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}
                for index in range(100)]
    server = task(command=sys.executable, args=["-c", WEB_SERVER, "${NOMAD_PORT_http}"])
    with running_agent(config='client { network_interface = "lo" }') as agent:
        agent.run_job(job("web", [server], count=10, Services=services,
                          Networks=[{"DynamicPorts": [{"Label": "http"}]}]))
        wait_for("the deployment", lambda: (agent.get("/v1/job/web/deployment") or {}).get("Status") == "successful",
                 every=0.5)
        return {"1,000 HTTP checks every 10 s, % of a core": percent_of_core([agent.process.pid], 20)}


def seconds_to_fetch(url: str) -> float:
    """Returns the time until the first of 100 allocations has the artifact's 100 files."""
    with running_agent() as agent:
        start = time.monotonic()
        agent.run_job(job("load", [task(Artifacts=[{"GetterSource": url, "RelativeDest": "local/"}])], count=100))
        pattern = f"{agent.data_dir}/alloc/*/t/local/files"
        wait_for("the files", lambda: any(len(os.listdir(one)) == 100 for one in glob.glob(pattern)), every=0.01)
        seconds = time.monotonic() - start
        agent.wait_running("load", 100, 600)
        return seconds


def artifacts() -> Results:
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as log:
        for name in ("files", "copy"):
            Path(directory, name).mkdir()
        for index in range(100):
            Path(directory, "files", str(index)).write_bytes(os.urandom(1 << 20))
        subprocess.run(["tar", "-czf", "files.tar.gz", "files"], cwd=directory, check=True)
        port, = free_ports(1)
        url = f"http://127.0.0.1:{port}/files.tar.gz"
        with subprocess.Popen([sys.executable, "-m", "http.server", "--bind", "127.0.0.1", str(port)], cwd=directory,
                              stdout=log, stderr=log) as server:
            try:
                ours = seconds_to_fetch(url)
                log.seek(0)
                downloads = log.read().count("GET /files.tar.gz")
                start = time.monotonic()
                subprocess.run(f"curl -sSfO {url} && tar -xzf files.tar.gz", shell=True, cwd=f"{directory}/copy",
                               check=True)
                by_hand = time.monotonic() - start
            finally:
                server.terminate()
    return {"Downloads when 100 allocations need the same 100 MiB artifact": downloads,
            "Time to fetch and unpack that artifact ÷ time of `curl` and `tar`": ours / by_hand}


def features(options: Options) -> Table:
    yield "measurement", "result"
    for measure in (exec_tasks, templates):
        yield from repeat(measure, options.rounds)
    for measure in (usage_statistics, health_checks, artifacts):
        yield from repeat(measure, 1)


def raw_exec_plugin() -> Results:
    plugin = f"{BUILD}/lib/drover/plugins/drover-driver-raw_exec"
    output = subprocess.check_output([bench_program("plugin_numbers"), plugin], text=True)

    def value(pattern: str) -> float:
        return float(re.findall(pattern + r" ([\d.]+)", output)[0])

    return {"Launch to first response, ms": value("first answer"),
            "Launch until an agent reports it healthy, ms": value("healthy: median"),
            "Idle memory, MiB": value("idle: PSS") / 1024,
            "`StartTask` for `/bin/sleep`, ms": value("StartTask: median")}


def plugins(options: Options) -> Table:
    yield "raw_exec plugin", "result"
    yield from repeat(raw_exec_plugin, options.rounds)
