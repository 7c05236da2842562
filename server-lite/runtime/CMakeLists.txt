# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS system_runtime.cpp awake.cpp parallel.cpp)
