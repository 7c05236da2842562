# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_metrics ROOM agent PCH FULL SRCS host_stats.cpp DEPS base)
target_include_directories(drover_agent_metrics PUBLIC ${CMAKE_SOURCE_DIR}/plugin-sdk/include)
drover_test(NAME agent_metrics PCH FULL SRCS host_stats_test.cpp DEPS agent_metrics)
