# SPDX-License-Identifier: Apache-2.0
drover_room(NAME crypto DEPS base LIBS PkgConfig::OPENSSL
  SRCS
    aead.cpp
    digest.cpp
)
drover_test(NAME crypto
  SRCS
    digest_test.cpp
  DEPS crypto)
