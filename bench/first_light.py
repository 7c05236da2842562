#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The promised figures of one machine: overhead per task, latency, throughput, start, reattach, memory.

    bench/first_light.py            all of it, as a table (uses build/release)
    bench/first_light.py latency    one or more of: startup idle latency hundred overhead reattach templates
                                    batch
    bench/first_light.py against /usr/bin/nomad   short tasks of both in turn, for a machine of another speed
    bench/first_light.py since OTHER/build/release   the same with another build of drover: the ratio of their CPU

Figures are medians of the runs given. The peer's column holds what Nomad v2.0.6-dev measured on a machine of the same
size (2 vCPU, 24 GiB, cgroup v1; docs/reference/performance.md says how). It is no test, and never fails for speed.
"""
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
os.environ.setdefault("DROVER_BUILD_DIR", os.path.join(ROOT, "build", "release"))
sys.path.insert(0, os.path.join(ROOT, "tests", "support"))
from drover import Agent, BUILD, job, stat_fields, task, wait_for  # noqa: E402

# As a service manager starts the agent: what a shell exports would go into the environment of each task.
for name in set(os.environ) - {"PATH", "HOME", "USER", "LANG", "DROVER_BUILD_DIR", "DROVER_BIN"}:
    del os.environ[name]

# ext4 without a journal looks past every inode that was deleted in the last minutes when it makes a file, so that what
# one run removes slows the next. +T spreads the directories of the runs over the disk, as those of /home are.
os.environ["TMPDIR"] = os.path.join(BUILD, "bench-runs")
os.makedirs(os.environ["TMPDIR"], exist_ok=True)
subprocess.run(["chattr", "+T", os.environ["TMPDIR"]], stderr=subprocess.DEVNULL, check=False)

ROWS = []


def row(what, value, promised, peer):
    ROWS.append((what, value, promised, peer))
    print(f"  {what}: {value}", flush=True)


def median(values):
    return statistics.median(values)


def pss_kb(pids):
    total = 0
    for pid in pids:
        try:
            with open(f"/proc/{pid}/smaps_rollup") as f:
                total += next(int(line.split()[1]) for line in f if line.startswith("Pss:"))
        except (FileNotFoundError, ProcessLookupError, StopIteration):
            pass
    return total


def threads(pid):
    return len(os.listdir(f"/proc/{pid}/task"))


def cpu_seconds(pids):
    """CPU of the processes and of the children they have waited for."""
    ticks = sum(int(x) for pid in pids for x in (stat_fields(pid) or [])[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def system_cpu_seconds():
    """What the machine has worked, less this script, as the peer was measured. Time that a hypervisor gave to others
    (steal) is not in it."""
    with open("/proc/stat") as f:
        user, nice, system, _idle, _iowait, irq, softirq = (int(x) for x in f.readline().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK") - time.process_time()


def startup():
    times = []
    for _ in range(5):
        agent = Agent(dev=True)
        start = time.monotonic()
        agent.start()
        times.append((time.monotonic() - start) * 1000)
        agent.stop()
        agent.destroy()
    row("agent start to node ready (-dev, n=5), ms", f"{median(times):.0f}", "500", "1727")


def idle():
    with Agent() as agent:
        helpers = agent.processes()
        # A settled agent: its CPU time stands still, and plugins have given back what their start took, which they do
        # five seconds after the last call.
        wait_for("idle", lambda: still(agent), 60, every=0)
        time.sleep(6)
        row("idle agent PSS, MB", f"{pss_kb([agent.process.pid]) / 1024:.1f}", "40", "98-131")
        row("idle agent with plugins and logd PSS, MB", f"{pss_kb([agent.process.pid] + helpers) / 1024:.1f}", "80",
            "98-131")


def still(agent):
    before = cpu_seconds([agent.process.pid])
    time.sleep(1)
    return cpu_seconds([agent.process.pid]) - before <= 0.02


def latency():
    with Agent() as agent:
        times = []
        for i in range(20):
            start = time.monotonic()
            agent.run_job(job(f"one-{i}", [task()]))
            wait_for("running", lambda: agent.allocs(f"one-{i}") and agent.allocs(f"one-{i}")[0]["ClientStatus"] ==
                     "running", every=0.001)
            times.append((time.monotonic() - start) * 1000)
        row("one raw_exec task, submit to running by the API (n=20), ms",
            f"{median(times):.1f} (max {max(times):.1f})", "50", "554.5")


def hundred():
    times = []
    for _ in range(3):
        with Agent() as agent:
            start = time.monotonic()
            agent.run_job(job("hundred", [task()], count=100))
            wait_for("100 running", lambda: agent.get("/v1/job/hundred/summary")["Summary"]["g"]["Running"] == 100, 60)
            times.append(time.monotonic() - start)
    row("100 raw_exec tasks, submit to all running (n=3), s", f"{median(times):.2f}", "0.5", "5.1")


def overhead():
    for driver, memory in (("raw_exec", 10), ("exec", 16)):
        with Agent() as agent:
            before = pss_kb([agent.process.pid])
            agent.run_job(job("load", [task(driver=driver, Resources={"CPU": 1, "MemoryMB": memory})], count=100))
            agent.wait_running("load", 100, 60)
            shims = agent.find_processes("drover-shim|/.shim")
            count = max(1, len(shims))
            row(f"{driver}: shim PSS per task, KB", f"{pss_kb(shims) / count:.0f} ({count} shims)", "1024",
                "27955" if driver == "raw_exec" else "30413")
            row(f"{driver}: threads per task", f"{sum(threads(p) for p in shims) / count:.1f}", "1",
                "18.8" if driver == "raw_exec" else "20.0")
            row(f"{driver}: agent PSS growth per task, KB",
                f"{(pss_kb([agent.process.pid]) - before) / 100:.0f}", "-", "395" if driver == "raw_exec" else "477")


def reattach():
    times = []
    with Agent() as agent:
        agent.run_job(job("load", [task()], count=100))
        agent.wait_running("load", 100, 60)
        allocs = [a["ID"] for a in agent.allocs("load")]
        for _ in range(3):
            agent.kill9()
            start = time.monotonic()
            agent.start(ready=False)
            # Reattached means that the driver takes a signal for the task; SIGCONT harms nobody. A few at a time: one
            # after the other, most of the figure would be the asking.
            with ThreadPoolExecutor(8) as pool:
                list(pool.map(lambda alloc: wait_for("reattached", lambda: signal_ok(agent, alloc), 60, every=0.002),
                              allocs))
            times.append(time.monotonic() - start)
    row("100 tasks reattached after kill -9 of the agent (n=3), s", f"{median(times):.2f}", "0.5", "1.8")


def signal_ok(agent, alloc):
    agent.put(f"/v1/client/allocation/{alloc}/signal", {"Signal": "SIGCONT", "Task": "t"})
    return True


def templates():
    """From the write of a variable until the files of all tasks have it."""
    times = []
    text = "{{ with nomadVar `nomad/jobs/load` }}{{ .value }}{{ end }}"
    block = {"DestPath": "secrets/value", "EmbeddedTmpl": text, "ChangeMode": "noop"}
    with Agent() as agent:
        agent.cli("var", "put", "nomad/jobs/load", "value=first")
        agent.run_job(job("load", [task(Templates=[block])], count=100))
        agent.wait_running("load", 100, 60)
        files = [f"{agent.data_dir}/alloc/{a['ID']}/t/secrets/value" for a in agent.allocs("load")]
        for value in ("second", "third", "fourth"):
            time.sleep(5)  # a change soon after another waits on purpose (docs/jobs/templates.md)
            start = time.monotonic()
            agent.put("/v1/var/nomad/jobs/load", {"Path": "nomad/jobs/load", "Items": {"value": value}})
            for file in files:
                wait_for(file, lambda file=file, value=value: has_text(file, value), 60, every=0.002)
            times.append(time.monotonic() - start)
    row("a variable changes: 100 tasks' files have it (n=3), s", f"{median(times):.2f}", "1", "-")


def has_text(path, text):
    with open(path, encoding="utf-8") as file:
        return file.read() == text


def short_tasks(count):
    """Allocations per second, and milliseconds of CPU for each."""
    with Agent() as agent:
        os.sync()  # or this run would pay for writing out what the one before has left
        wait_for("calm", lambda: still(agent), 60, every=0)  # plugins ask their machines at the start (java, qemu)
        cpu = system_cpu_seconds()
        start = time.monotonic()
        agent.run_job(job("true", [task(command="/bin/true", args=())], kind="batch", count=count))
        wait_for("all complete", lambda: agent.get("/v1/job/true/summary")["Summary"]["g"]["Complete"] == count, 300,
                 every=0.05)
        return count / (time.monotonic() - start), (system_cpu_seconds() - cpu) * 1000 / count


def batch():
    rates, cpus = zip(*(short_tasks(1000) for _ in range(5)))
    row("1,000 /bin/true batch allocations (n=5), per second",
        f"{median(rates):.0f} ({min(rates):.0f}-{max(rates):.0f})", "200", "13.5")
    row("  CPU each (whole machine), ms", f"{median(cpus):.1f} ({min(cpus):.1f}-{max(cpus):.1f})", "8", "146")


def against(peer):
    """Both in turn, so that both meet the same machine; the promise is that for a machine on which the peer does as it
    does here. It gets fewer tasks, because it takes longer for each."""
    ours, theirs = [], []
    for _ in range(3):
        ours.append(short_tasks(1000))
        run = subprocess.run([sys.executable, __file__, "short_tasks", "200"], env=os.environ | {"DROVER_BIN": peer},
                             stdout=subprocess.PIPE, text=True, check=True)
        theirs.append([float(word) for word in run.stdout.split()])
        ours.append(short_tasks(1000))
    (rate, peer_rate), (cpu, peer_cpu) = ([median([run[i] for run in runs]) for runs in (ours, theirs)] for i in (0, 1))
    row("/bin/true batch allocations in turn (n=6 and 3), per second", f"{rate:.0f}", f"{200 * peer_rate / 13.5:.0f}",
        f"{peer_rate:.1f}")
    row("  CPU each (whole machine), ms", f"{cpu:.1f}", f"{8 * peer_cpu / 146:.1f}", f"{peer_cpu:.0f}")


def since(other, pairs=8):
    """Each build goes first in half of the pairs."""
    def cpu(build):
        run = subprocess.run([sys.executable, __file__, "short_tasks", "600"], stdout=subprocess.PIPE, text=True,
                             env=os.environ | {"DROVER_BUILD_DIR": build}, check=True)
        return float(run.stdout.split()[1])

    ratios = []
    for pair in range(pairs):
        used = {build: cpu(build) for build in ((BUILD, other) if pair % 2 else (other, BUILD))}
        ratios.append(used[BUILD] / used[other])
        print(f"{used[BUILD]:.2f} ms, the other {used[other]:.2f} ms", flush=True)
    row(f"CPU for each /bin/true to the other build's (n={pairs})",
        f"{median(ratios):.2f} ({min(ratios):.2f}-{max(ratios):.2f})", "1.10", "-")


ALL = {f.__name__: f for f in (startup, idle, latency, hundred, overhead, reattach, templates, batch)}


def main():
    chosen = sys.argv[1:] or list(ALL)
    if chosen[0] == "short_tasks":  # for against() and since()
        return print(*short_tasks(int(chosen[1])))
    if chosen[0] in ("against", "since") and len(chosen) == 2:
        (against if chosen[0] == "against" else since)(chosen[1])
        chosen = []
    for name in chosen:
        if name not in ALL:
            sys.exit(f"first_light.py: no figure {name!r}; there are: {' '.join(ALL)}")
    for name in chosen:
        print(f"{name} ...", flush=True)
        ALL[name]()
    show_rows(ROWS)


def show_rows(rows):
    width = max(len(r[0]) for r in rows)
    print(f"\n{'figure':<{width}}  {'measured':>22}  {'promised':>16}  {'Nomad':>8}")
    for what, value, promised, peer in rows:
        print(f"{what:<{width}}  {value:>22}  {promised:>16}  {peer:>8}")


if __name__ == "__main__":
    main()
