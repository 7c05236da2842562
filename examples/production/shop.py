# SPDX-License-Identifier: Apache-2.0
"""A web application. `/` shows its release and settings, and `/order` writes to the database."""
import http.server
import json
import os
import subprocess
import sys

RELEASE = os.environ["RELEASE"]
with open(os.environ["NOMAD_SECRETS_DIR"] + "/settings.json") as file:
    SETTINGS = json.load(file)


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status, text = 200, f"release {RELEASE}, key {SETTINGS['key_id']}\n"
        if self.path == "/order":
            done = subprocess.run(["psql", "-qAtc", "INSERT INTO orders DEFAULT VALUES RETURNING id"],
                                  stdout=subprocess.PIPE, text=True, check=False)
            status, text = (200, done.stdout) if done.returncode == 0 else (503, "no database\n")
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())


if RELEASE == "broken":
    sys.exit("this release cannot start")
http.server.ThreadingHTTPServer((os.environ["NOMAD_IP_http"], int(os.environ["NOMAD_PORT_http"])), Shop).serve_forever()
