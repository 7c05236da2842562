# SPDX-License-Identifier: Apache-2.0
drover_room(NAME jwt DEPS base LIBS nlohmann_json::nlohmann_json ${DROVER_LIBCJOSE} PkgConfig::OPENSSL
  SRCS
    keys.cpp
    token.cpp
)
drover_test(NAME jwt SRCS jwt_test.cpp DEPS jwt base)
drover_fuzz(NAME jwt INPUT_KIB 1024 SRCS jwt_fuzz.cpp DEPS jwt base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/jwt)
