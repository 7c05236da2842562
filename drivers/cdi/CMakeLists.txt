# SPDX-License-Identifier: Apache-2.0
drover_room(NAME drivers_cdi ROOM drivers DEPS base cdi plugin-sdk
  SRCS
    sdk_cdi.cpp
    task_edits.cpp
)
drover_test(NAME sdk_cdi SRCS sdk_cdi_test.cpp LIBS Drover::CDI)
