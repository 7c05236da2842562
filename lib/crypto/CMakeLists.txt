# SPDX-License-Identifier: Apache-2.0
drover_room(NAME crypto
  SRCS
    seal.cpp digest.cpp
  DEPS base
  LIBS PkgConfig::OPENSSL)
drover_test(NAME crypto
  SRCS
    digest_test.cpp
  DEPS crypto)
