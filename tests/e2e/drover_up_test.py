# SPDX-License-Identifier: Apache-2.0
"""drover-up as Debian's ordinary user runs it: on a terminal, with a sudo that gives what it runs a terminal of its own.

The script is the real one, and the machine's sudo rules stay as they are.
"""
import os
import re
import shutil
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from checkout import Checkout  # noqa: E402

USER = "nobody"
SUDOERS = f"Defaults use_pty\nroot ALL=(ALL:ALL) ALL\n{USER} ALL=(ALL:ALL) NOPASSWD: ALL\n"


class DroverUp(unittest.TestCase):
    def setUp(self):
        self.checkout = Checkout("drover-up", "examples/files.nomad.hcl", "examples/web.nomad.hcl",
                                 "examples/hello.nomad.hcl")
        self.addCleanup(self.checkout.remove)
        self.checkout.write("sudoers", SUDOERS, 0o440)
        for folder in ("", "/build"):
            shutil.chown(f"{self.checkout.dir}{folder}", USER)

    def run_script(self, text):
        """Runs lines of sh as root, in which `up ARGS` is the user's drover-up; returns what was printed."""
        return self.checkout.run(f"""
mount --bind sudoers /etc/sudoers
up() {{
    script -qec "runuser -u {USER} -- env PATH=$PWD/bin:$PATH NOMAD_ADDR=http://192.0.2.1:4646 ./drover-up $*" /dev/null
}}
{text}""", 120)

    def test_up_again_and_down(self):
        out = self.run_script("""
up
pid=$(cat build/drover-up/agent.pid)
[ "$(readlink /proc/$pid/exe)" = "$PWD/build/release/bin/drover" ]
up | grep "an agent is already running at http://127.0.0.1:4646"
[ "$(cat build/drover-up/agent.pid)" = "$pid" ]
cat build/drover-up.log
up down
[ ! -e /proc/$pid/exe ]
""")
        self.assertIn("drover is running.", out)
        self.assertRegex(out, r"agent.log\s+Web UI: http://127.0.0.1:4646/ui/\s")
        self.assertIn("agent stopped", out)
        self.assertNotIn("Warnings", out)
        self.assertNotIn("raw_exec", out)
        self.assertEqual(sorted(re.findall(r"Hello from drover, instance (\d)", out)), ["0", "1"])

    def test_without_privileges_it_uses_raw_exec(self):
        for reason, restrict in (
                ("there is no root access", "mount --bind /bin/false /usr/bin/sudo"),
                ("cgroups are read-only",
                 "findmnt -lno TARGET -t cgroup,cgroup2 | xargs -n1 mount -o remount,bind,ro")):
            with self.subTest(reason):
                lines = self.run_script(f"{restrict}\nup\nup down").splitlines()
                self.assertIn(f"(raw_exec): {reason}", lines[0])
                self.assertEqual(sum("Hello from drover" in line for line in lines), 2)
                self.assertLess(len(lines), 20)

    def test_what_it_says_to_try(self):
        """The variable changes the pages where they are; an update goes one by one, and one always answers."""
        out = self.run_script("""
up
export PATH=$PWD/build/release/bin:$PATH
unset NOMAD_ADDR
pages() {
    for at in $(drover service info -t '{{ range . }}{{ .Address }}:{{ .Port }} {{ end }}' web); do
        curl -sf http://$at/ || true  # it may have gone since
    done
}
both() {
    i=0
    until [ "$(pages | grep -c "$1")" = 2 ]; do
        i=$((i + 1))
        [ $i -lt 300 ] || { echo "not on both pages: $1"; pages; exit 1; }
        sleep 0.1
    done
}
both 'Hello from drover'
before=$(pages)
drover var put -force nomad/jobs/web title="Good morning"
both 'Good morning'
[ "$(pages | grep port)" = "$(echo "$before" | grep port)" ]

drover job run -var colour=green examples/web.nomad.hcl &
while [ -e /proc/$! ]; do
    pages | grep -q 'Good morning' || { echo "NOBODY ANSWERS"; exit 1; }
done
both 'green.css'
for at in $(drover service info -t '{{ range . }}{{ .Address }}:{{ .Port }} {{ end }}' web); do
    curl -sf http://$at/green.css | grep lightgreen
done

drover job run examples/hello.nomad.hcl
until drover alloc logs -job hello | grep 'hello 0 from'; do sleep 0.1; done

echo 'echo "submitted by $USER"; exit 7' > trial.sh
runuser -u nobody -- "$PWD/build/release/bin/drover" submit -- sh trial.sh || echo "submit exits with $?"
up down
""")
        self.assertNotIn("NOBODY ANSWERS", out)
        self.assertRegex(out, r"(?s)submitted by nobody\n.*submit exits with 7\n")

    def test_down_after_the_agent_was_killed(self):
        out = self.run_script("""
up
kill -9 $(cat build/drover-up/agent.pid)
flock /tmp/drover-dev.*/client/lock true  # free once the agent's last thread has exited
up down
pidwait -x drover || :  # it can still be exiting
pgrep -a drover && exit 1
pgrep -af http.server && exit 1
true
""")
        self.assertRegex(out, r"(?s)the agent was killed.*agent stopped")

    def test_a_pid_file_of_an_earlier_boot(self):
        out = self.run_script("""
sleep 60 &
runuser -u nobody mkdir build/drover-up
echo $! > build/drover-up/agent.pid
up down
kill $!
""")
        self.assertIn("no agent started by drover-up is running", out)

    def test_another_agent_at_the_address(self):
        self.checkout.write("other.py", """
import http.server
class Other(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"config": {}, "member": {}, "stats": {"runtime": {"version": "go1.24"}}}')
    def do_PUT(self):
        print("ASKED TO CHANGE SOMETHING", flush=True)
http.server.HTTPServer(("127.0.0.1", 4646), Other).serve_forever()
""", 0o644)
        out = self.run_script("""
python3 other.py &
until python3 -c 'import socket; socket.create_connection(("127.0.0.1", 4646))' 2>/dev/null; do :; done
up && exit 1 || :
""")
        self.assertIn("another program (Nomad?) is listening", out)
        self.assertNotIn("ASKED TO CHANGE", out)


if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("sudo"):
        print("needs root and the package sudo")
        sys.exit(77)
    unittest.main(verbosity=2)
