# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS token_renewer.cpp keyring.cpp transit.cpp keystore_cipher.cpp key_exchange.cpp keyring_config.cpp)
