# SPDX-License-Identifier: Apache-2.0
drover_room(NAME oneshot DEPS base LIBS nlohmann_json::nlohmann_json
  SRCS
    output.cpp
    plugins.cpp
)
drover_test(NAME oneshot SRCS plugins_test.cpp DEPS oneshot base)
drover_fuzz(NAME oneshot SRCS output_fuzz.cpp DEPS oneshot base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/oneshot)
