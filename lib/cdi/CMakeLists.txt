# SPDX-License-Identifier: Apache-2.0
drover_room(NAME cdi DEPS base LIBS PkgConfig::YAML
  SRCS
    registry.cpp
    spec.cpp
)
drover_test(NAME cdi SRCS cdi_test.cpp DEPS cdi base)
drover_fuzz(NAME cdi SRCS spec_fuzz.cpp DEPS cdi base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/cdi)
