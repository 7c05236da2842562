# SPDX-License-Identifier: Apache-2.0
# Lets a job read the database's password.
namespace "default" {
  variables {
    path "shop/database" { capabilities = ["read"] }
  }
}
