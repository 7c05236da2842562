# SPDX-License-Identifier: Apache-2.0
# The input of `drover plugin check`.
plugin {
  paths = ["/dev/zero", "/dev/full"]
}
