# SPDX-License-Identifier: Apache-2.0
# Service mesh blocks, for which servers generate tasks, ports and constraints.
job "connect" {
  group "sidecars" {
    network { mode = "bridge" }
    service {
      name = "api"
      port = "8080"
      connect {
        sidecar_service {}
      }
      check {
        expose   = true
        type     = "http"
        path     = "/health?full=1"
        interval = "10s"
        timeout  = "2s"
      }
    }
    service {
      name = "admin"
      port = "8081"
      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "db"
              local_bind_port  = 5432
            }
          }
        }
        sidecar_task {
          resources { memory = 64 }
        }
      }
    }
    task "api" {
      driver = "docker"
      config { image = "api:1" }
    }
  }
  group "transparent" {
    network { mode = "bridge" }
    service {
      name = "front"
      port = "80"
      connect {
        sidecar_service {
          proxy {
            transparent_proxy {}
          }
        }
        sidecar_task {
          config { image = "envoy:1" }
        }
      }
    }
    task "front" {
      driver = "docker"
      config { image = "front:1" }
    }
  }
  group "native" {
    service {
      name = "native"
      task = "native"
      port = "80"
      connect { native = true }
    }
    task "native" {
      driver = "docker"
      config { image = "native:1" }
    }
  }
  group "ingress" {
    network { mode = "bridge" }
    service {
      name = "ingress"
      port = "8080"
      connect {
        gateway {
          ingress {
            listener {
              port     = 8080
              protocol = "tcp"
              service { name = "api" }
            }
          }
        }
      }
    }
  }
  group "terminating" {
    network { mode = "bridge" }
    service {
      name = "terminating"
      connect {
        gateway {
          terminating {
            service { name = "db" }
          }
        }
      }
    }
  }
  group "mesh" {
    network {
      mode = "bridge"
      port "wan" {}
    }
    service {
      name = "mesh"
      port = "wan"
      connect {
        gateway {
          mesh {}
        }
      }
    }
  }
}
