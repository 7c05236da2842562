# SPDX-License-Identifier: Apache-2.0
# Lets Traefik list and watch the services.
namespace "default" {
  capabilities = ["read-job"]
}
