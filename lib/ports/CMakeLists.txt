# SPDX-License-Identifier: Apache-2.0
drover_room(NAME ports PCH FULL DEPS base proto model
  SRCS
    cluster_port.cpp
    reason_codec.cpp
    task_sockets.cpp
)
drover_test(NAME ports DEPS ports SRCS reason_codec_test.cpp)
