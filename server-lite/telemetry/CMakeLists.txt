# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS measures.cpp trace_sender.cpp journey.cpp)
