# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    federation.cpp
    local_copy.cpp
    local_issuer.cpp
    stored_ca.cpp
)
