# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    key_exchange.cpp
    keyring.cpp
    keyring_config.cpp
    keystore_cipher.cpp
    token_renewer.cpp
    transit.cpp
)
