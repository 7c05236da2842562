# SPDX-License-Identifier: Apache-2.0
drover_room(NAME net DEPS base
  SRCS
    netns.cpp
)
