# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_common ROOM agent PCH FULL DEPS base crypto
  SRCS
    failpoint.cpp
    hook_runner.cpp
    host_id.cpp
    identity.cpp
)
