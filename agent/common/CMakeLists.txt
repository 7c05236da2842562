# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_common ROOM agent PCH FULL DEPS base crypto model
  SRCS
    failpoint.cpp
    hook_runner.cpp
    host_id.cpp
    identity.cpp
    reported_conditions.cpp
)
