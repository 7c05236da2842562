# SPDX-License-Identifier: Apache-2.0
drover_room(NAME migrate_codec ROOM migrate PCH FULL
  SRCS
    codec/job.cpp
    codec/messages.cpp
    codec/msgpack.cpp
  DEPS base proto model
  LIBS nlohmann_json::nlohmann_json)
