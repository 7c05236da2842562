# SPDX-License-Identifier: Apache-2.0
drover_room(NAME ports PCH FULL DEPS base proto model
  SRCS
    cluster_port.cpp
    task_sockets.cpp
)
