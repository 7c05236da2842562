# SPDX-License-Identifier: Apache-2.0
"""The job for service tests with either provider: a web server with an HTTP check and a script check."""

# On a busy machine, `grace` allows for the web server's slow start, and `timeout` for a slow response.
CHECK_RESTART = """timeout  = "5s"
        check_restart {
          limit = 2
          grace = "10s"
        }"""


def web_job(provider: str = "", name: str = "web", check_restart: bool = False) -> str:
    """Returns the job file. An empty provider is omitted, which selects Consul."""
    said = f'provider = "{provider}"' if provider else ""
    return f"""
job "{name}" {{
  update {{
    min_healthy_time = "0s"
  }}
  group "g" {{
    network {{
      port "http" {{}}
    }}
    service {{
      {said}
      name = "{name}"
      port = "http"
      tags = ["in=${{node.datacenter}}"]
      meta {{
        version = "7"
      }}
      check {{
        type     = "http"
        path     = "/"
        interval = "1s"
        {CHECK_RESTART if check_restart else 'timeout  = "30s"'}
      }}
    }}
    restart {{
      attempts = 5
      delay    = "0s"
      interval = "10m"
      mode     = "fail"
    }}
    task "server" {{
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {{
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "--bind", "127.0.0.1", "${{NOMAD_PORT_http}}"]
      }}
      service {{
        {said}
        name = "{name}-script"
        port = "http"
        check {{
          type      = "script"
          command   = "/bin/sh"
          args      = ["-c", "echo not so well in $NOMAD_TASK_NAME; exit 1"]
          interval  = "1s"
          timeout   = "30s"
          on_update = "ignore_warnings"
        }}
      }}
    }}
  }}
}}
"""
