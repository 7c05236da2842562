// SPDX-License-Identifier: Apache-2.0
// The texts of `job init`. The short one needs no registry.
#pragma once
#include <string_view>

namespace drover::cli {

inline constexpr std::string_view kShortExample = R"hcl(job "example" {

  group "cache" {
    network {
      port "db" {}
    }

    task "clock" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args = [
          "-c",
          "n=0; while true; do n=$((n+1)); echo \"tick $n on port $NOMAD_PORT_db\"; sleep 1; done",
        ]
      }

      resources {
        cpu    = 100
        memory = 64
      }
    }
  }
}
)hcl";

// The tutorial and the web UI show the same job.
inline constexpr std::string_view kWebExample = R"hcl(job "example" {
  group "web" {
    count          = 1
    shutdown_delay = "1s" # time for requests in flight

    # drover chooses a free port of the node, and forwards it to port 80 of the container.
    network {
      port "http" {
        to = 80
      }
    }

    # An instance is healthy when this check passes.
    service {
      name     = "example"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "nginx" {
      driver = "oci" # runs images without a Docker daemon

      config {
        image = "nginx:1.28"
        ports = ["http"]
      }

      resources {
        cpu    = 100 # MHz
        memory = 128 # MB
      }
    }
  }
}
)hcl";

inline constexpr std::string_view kConnectExample = R"hcl(job "mesh" {
  group "cache" {
    network {
      mode = "bridge"
    }

    service {
      name = "cache"
      port = "6379"

      connect {
        sidecar_service {}
      }
    }

    task "redis" {
      driver = "docker"

      config {
        image = "redis:7"
      }
    }
  }

  group "client" {
    network {
      mode = "bridge"
    }

    service {
      name = "client"

      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "cache"
              local_bind_port  = 6379
            }
          }
        }
      }
    }

    task "ping" {
      driver = "docker"

      config {
        image = "redis:7"
        args  = ["redis-cli", "-u", "redis://${NOMAD_UPSTREAM_ADDR_cache}", "-r", "-1", "-i", "5", "ping"]
      }
    }
  }
}
)hcl";

}  // namespace drover::cli
