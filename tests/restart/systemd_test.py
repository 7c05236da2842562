# SPDX-License-Identifier: Apache-2.0
"""The agent under a real systemd: packaging/drover.service and container.hcl as they are, in a qemu guest with
cgroup v2. However the unit is restarted, stopped or killed, the task keeps its pid and each of its lines; with the
machine, or with the package when that is purged, it ends in order."""
import os
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
import guest  # noqa: E402

SOURCE = os.environ.get("DROVER_SOURCE_DIR") or os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
# Since version 255, systemd starts services through this program, and no longer looks for units in /lib.
EXECUTOR = "/usr/lib/systemd/systemd-executor"
SYSTEMD = "/usr/lib/systemd" if os.path.exists(EXECUTOR) else "/lib/systemd"
UNITS = ["basic.target", "sysinit.target", "local-fs.target", "swap.target", "sockets.target", "timers.target",
         "paths.target", "slices.target", "shutdown.target", "multi-user.target", "network.target",
         "network-online.target", "poweroff.target", "umount.target", "final.target", "systemd-poweroff.service",
         "systemd-journald.service", "systemd-journald.socket",
         "systemd-journald-dev-log.socket"]
PROGRAMS = [f"{SYSTEMD}/systemd", f"{SYSTEMD}/systemd-journald", "/bin/systemctl", "/bin/journalctl", "/usr/sbin/runc",
            "/bin/rm"]
if os.path.exists(EXECUTOR):
    PROGRAMS.append(EXECUTOR)

TEST_UNIT = """[Unit]
After=basic.target
[Service]
Type=oneshot
Environment=HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin
StandardOutput=file:/dev/ttyS0
ExecStart=/bin/sh -c 'sh /run-tests 2>&1 | cat'
ExecStartPost=/bin/systemctl --no-block poweroff
"""

# Stopped after the agent when the machine goes down.
WITNESS_UNIT = """[Unit]
Before=drover.service
[Service]
Type=oneshot
RemainAfterExit=yes
StandardOutput=file:/dev/ttyS0
Environment=PATH=/usr/sbin:/usr/bin:/sbin:/bin
ExecStart=/bin/sh -c true
ExecStop=/bin/sh -c '(sh /at-the-end; echo "guest-init: status $?") 2>&1 | cat; poweroff -f'
"""

AT_THE_END = r"""
left=$(ps -o pid,args | grep '[d]rover-\|[t]he-last')
[ -z "$left" ] || { echo "FAILED: left at power-off: $left"; exit 1; }
tail -n 1 /var/lib/drover/alloc/*/alloc/logs/last.stdout.0 > /tmp/last
[ "$(cat /tmp/last)" = "done in time" ] || { echo "FAILED: the last line is $(cat /tmp/last)"; exit 1; }
echo "ok: power-off"
"""

LAST_JOB = """job "last" {
  group "g" {
    task "last" {
      driver       = "exec"
      kill_signal  = "SIGUSR1"
      kill_timeout = "20s"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'sleep 2; echo done in time; exit' USR1; echo up; while :; do sleep .1; done # the-last"]
      }
      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
"""

JOB = """job "count" {
  group "g" {
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "i=0; while :; do echo $i; i=$((i+1)); sleep 0.05; done"]
      }
      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
"""

RUN_TESTS = r"""
fail() {
    echo "FAILED: $*"
    systemctl status drover --no-pager --full --lines=60
    exit 1
}
until_true() {  # SECONDS WHAT COMMAND...
    left=$1 what=$2; shift 2
    while ! "$@" > /tmp/last 2>&1; do
        [ $((left -= 1)) -gt 0 ] && ! systemctl is-failed -q drover || { cat /tmp/last; fail "$what"; }
        sleep 1
    done
}
ready() { drover node status | grep -q ready; }
started() { [ -n "$(task_pid)" ]; }
gone() { [ -z "$(task_pid)" ]; }
main_pid() { systemctl show -p MainPID --value drover; }
# A process that has just forked is there twice, until its child has become another program.
pid_of() { ps -o pid,ppid,args | awk "/$1/"' { parent[$1] = $2 } END { for (i in parent) if (!(parent[i] in parent)) print i }'; }
task_pid() { pid_of '[b]in\/sh -c i=0'; }
plugin_pid() { pid_of '[d]rover-driver-exec'; }
new_agent() { [ "$(main_pid)" != 0 ] && [ "$(main_pid)" != "$agent" ] && ready; }
lines() { drover alloc logs "$alloc" | tail -n 1; }
grew() { [ "$(lines)" -gt "${seen:-0}" ]; }
same() {  # after: WHAT
    [ "$(task_pid)" = "$task" ] || fail "$1: the task was $task and is $(task_pid)"
    [ "$(plugin_pid)" = "$plugin" ] || fail "$1: the plugin was $plugin and is $(plugin_pid)"
    seen=$(lines)
    until_true 30 "$1: no more lines" grew
    drover alloc logs "$alloc" > /tmp/lines || fail "$1: alloc logs"
    awk '$1 != NR - 1 { print "line " NR ": " $0; exit 1 }' /tmp/lines || fail "$1: lines lost or doubled"
    drover alloc status "$alloc" | grep -q "Total Restarts *= 0" || fail "$1: the task was restarted"
    echo "ok: $1"
}

systemctl start drover && fail "a start without an address is a success"
systemctl status drover --no-pager > /tmp/last
grep -q "Status: .*IPv4 address" /tmp/last || fail "the status does not say that there is no address"
ip link add test0 type dummy && ip addr add 192.0.2.1/24 dev test0 && ip link set test0 up || fail "network"
until_true 120 "the node is not ready" ready
echo "ok: started when there was an address"
drover job run -detach /job.hcl || fail "job run"
until_true 60 "no task" started
alloc=$(drover job allocs -t '{{ (index . 0).ID }}' count) || fail "alloc id: $alloc"
task=$(task_pid) plugin=$(plugin_pid)
[ "$task" -gt 1 ] && [ "$plugin" -gt 1 ] || fail "no task or plugin"
same "submitted"
drover alloc status -stats "$alloc" > /tmp/last
grep -A 4 "^Pressure" /tmp/last | grep -q "^Memory .*%" || { cat /tmp/last; fail "no pressure of cgroup v2"; }

agent=$(main_pid)
systemctl restart drover || fail "restart"
until_true 60 "no new agent after a restart" new_agent
same "systemctl restart"

agent=$(main_pid)
kill -9 "$agent"
until_true 60 "no new agent after kill -9" new_agent
same "kill -9"

systemctl daemon-reload || fail "daemon-reload"
systemctl reload drover || fail "reload"
same "daemon-reload and reload"

agent=$(main_pid)
systemctl stop drover || fail "stop"
[ "$(systemctl is-active drover)" = inactive ] || fail "a stop is a failure: $(systemctl is-active drover)"
[ ! -d "/proc/$agent" ] || fail "the agent is there after a stop"
[ "$(task_pid)" = "$task" ] || fail "stop: the task was $task and is $(task_pid)"
systemctl start drover || fail "start again"
until_true 60 "no new agent after a start" new_agent
same "systemctl stop and start"

echo 'regon = "x"' > /etc/drover.d/broken.hcl
systemctl restart drover && fail "a restart with a broken file is a success"
[ "$(task_pid)" = "$task" ] || fail "a broken file: the task was $task and is $(task_pid)"
rm /etc/drover.d/broken.hcl
journalctl -u drover -p err -o cat | grep -q regon || fail "the journal does not know what is an error"
systemctl start drover || fail "start with the file in order again"
ready || fail "a start that is done has an agent that answers"
same "a broken file, put in order"

# The command ends with the evaluation; the client kills the task after that.
drover job stop -purge count || fail "job stop"
until_true 30 "the task is there after job stop" gone

drover job run -detach /job.hcl || fail "job run"
until_true 60 "no task to purge" started
systemctl stop drover || fail "stop before a purge"
sh /postrm remove | grep -q "apt purge drover" || fail "a removal does not tell what goes on"
started || fail "the task ended with the removal"
sh /postrm purge || fail "purge"
ps -o pid,args | grep '[d]rover-\|[b]in/sh -c i=0' && fail "processes left by a purge"
[ ! -e /var/lib/drover ] && [ ! -e /sys/fs/cgroup/drover ] || fail "files or groups left by a purge"
echo "ok: purge"

systemctl start drover || fail "start after a purge"
until_true 120 "the node is not ready" ready
drover job run -detach /last.hcl || fail "job run"
up() { grep -q up /var/lib/drover/alloc/*/alloc/logs/last.stdout.0; }
until_true 60 "no last task" up
echo "ok: all"
"""


def image(kernel):
    files = guest.Initramfs(kernel)
    files.add_modules("dummy")  # a network interface, for the agent to advertise
    files.add_program("/bin/sh", "/bin/dash")
    for program in PROGRAMS:
        if not os.path.exists(program):
            raise guest.Missing(f"{program} (packages systemd and runc)")
        files.add_program(program, program)
    for unit in UNITS:
        files.add(f"{SYSTEMD}/system/{unit}", f"{SYSTEMD}/system/{unit}")
    for program in ("bin/drover", "libexec/drover/drover-shim", "libexec/drover/drover-logd",
                    "libexec/drover/drover-adopt", "libexec/drover/drover-confined",
                    "lib/drover/plugins/drover-driver-exec"):
        files.add_program(f"/usr/{program}", os.path.join(guest.BUILD, program), strip=True)
    files.add("/etc/systemd/system/drover.service", os.path.join(SOURCE, "packaging/drover.service"))
    files.add("/etc/drover.d/container.hcl", os.path.join(SOURCE, "packaging/container.hcl"))
    for unit in ("systemd-journald.socket", "systemd-journald-dev-log.socket", "systemd-journald.service"):
        files.add_link(f"{SYSTEMD}/system/sysinit.target.wants/{unit}", f"../{unit}")
    files.add("/etc/systemd/system/run-tests.service", TEST_UNIT.encode())
    files.add_link("/etc/systemd/system/multi-user.target.wants/run-tests.service", "/etc/systemd/system/run-tests.service")
    files.add_link("/etc/systemd/system/default.target", f"{SYSTEMD}/system/multi-user.target")
    files.add("/etc/machine-id", b"0123456789abcdef0123456789abcdef\n")
    files.add("/etc/systemd/system/witness.service", WITNESS_UNIT.encode())
    files.add_link("/etc/systemd/system/multi-user.target.wants/witness.service", "/etc/systemd/system/witness.service")
    files.add("/at-the-end", AT_THE_END.encode())
    files.add("/postrm", os.path.join(SOURCE, "packaging/debian/postrm"))
    files.add("/last.hcl", LAST_JOB.encode())
    files.add("/job.hcl", JOB.encode())
    files.add("/run-tests", RUN_TESTS.encode())
    return files


def main():
    try:
        kernel = guest.Kernel()
        with tempfile.TemporaryDirectory(prefix="drover-guest-") as folder:
            path = os.path.join(folder, "initramfs")
            image(kernel).write(path, f"{guest.ON_A_MOUNTED_ROOT}{SYSTEMD}/systemd --show-status=no", as_pid1=True)
            boot = guest.boot(kernel, path, on_line=lambda line: print(line, flush=True), memory_mb=2048, timeout=1140)
    except guest.Missing as missing:
        print(f"needs {missing}")
        return 77
    print(f"{boot.seconds:.0f} s of guest")
    return 0 if boot.status == 0 and "ok: all" in boot.lines and "ok: power-off" in boot.lines else 1


if __name__ == "__main__":
    sys.exit(main())
